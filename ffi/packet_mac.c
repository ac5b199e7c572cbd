/*
 * The AEGIS-128L MAC (RFC 10032), implemented with the CPU's AES round instruction. It is cheaper than copying the
 * bytes. Used by server/rpc/authenticated_connection.ts.
 */
#include <stdint.h>
#include <string.h>

#define EXPORT __attribute__((visibility("default")))

#if defined(__x86_64__)
#include <wmmintrin.h>
typedef __m128i block;
#define AES __attribute__((target("aes")))
#define ROUND(in, key) _mm_aesenc_si128((in), (key))
static int detect(void) { return __builtin_cpu_supports("aes"); }
#elif defined(__aarch64__)
#include <arm_neon.h>
#include <sys/auxv.h>
typedef uint8x16_t block;
#define AES __attribute__((target("+crypto")))
#define ROUND(in, key) (vaesmcq_u8(vaeseq_u8((in), vdupq_n_u8(0))) ^ (key))
static int detect(void) { return (getauxval(AT_HWCAP) & (1 << 3)) != 0; /* HWCAP_AES */ }
#else
static int detect(void) { return 0; }
#endif

#ifdef AES
static const uint8_t fibonacci[32] = {
    0x00, 0x01, 0x01, 0x02, 0x03, 0x05, 0x08, 0x0d, 0x15, 0x22, 0x37, 0x59, 0x90, 0xe9, 0x79, 0x62,
    0xdb, 0x3d, 0x18, 0x55, 0x6d, 0xc2, 0x2f, 0xf1, 0x20, 0x11, 0x31, 0x42, 0x73, 0xb5, 0x28, 0xdd,
};

AES static inline block load(const void *from) {
  block loaded;
  memcpy(&loaded, from, 16);
  return loaded;
}

AES static inline void update(block s[8], block a, block b) {
  block last = s[7];
#pragma GCC unroll 7 /* so that the state stays in registers */
  for (int i = 7; i > 0; i--) s[i] = ROUND(s[i - 1], s[i]);
  s[0] = ROUND(last, s[0]) ^ a;
  s[4] ^= b;
}

AES static void mac_of(const uint8_t *key_and_nonce, const uint8_t *at, uint32_t length, uint8_t *mac) {
  block key = load(key_and_nonce), nonce = load(key_and_nonce + 16);
  block c0 = load(fibonacci), c1 = load(fibonacci + 16);
  block s[8] = {key ^ nonce, c1, c0, c1, key ^ nonce, key ^ c0, key ^ c1, key ^ c0};
  for (int i = 0; i < 10; i++) update(s, nonce, key);
  uint32_t left = length;
  for (; left >= 32; at += 32, left -= 32) update(s, load(at), load(at + 16));
  if (left > 0) {
    uint8_t last[32] = {0};
    memcpy(last, at, left);
    update(s, load(last), load(last + 16));
  }
  uint64_t bits[2] = {8 * (uint64_t)length, 128};
  block end = s[2] ^ load(bits);
  for (int i = 0; i < 7; i++) update(s, end, end);
  end = s[0] ^ s[1] ^ s[2] ^ s[3] ^ s[4] ^ s[5] ^ s[6];
  memcpy(mac, &end, 16);
}
#endif

/* Returns whether the CPU has AES instructions. */
EXPORT int32_t walrus_has_packet_mac(void) { return detect(); }

/* Writes the 16-byte MAC of bytes[start, end) to `mac`. `key_and_nonce` is a 16-byte key, then a 16-byte nonce. */
EXPORT void walrus_packet_mac(const uint8_t *key_and_nonce, const uint8_t *bytes, uint32_t start, uint32_t end, uint8_t *mac) {
#ifdef AES
  mac_of(key_and_nonce, bytes + start, end - start, mac);
#else
  (void)key_and_nonce, (void)bytes, (void)start, (void)end, (void)mac;
#endif
}
