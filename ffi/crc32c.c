/*
 * CRC-32C (Castagnoli, reflected 0x82f63b78; RFC 3720 B.4). Uses the CPU's CRC instruction if available.
 * storage/common/crc32c.ts is the TypeScript fallback.
 */
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define EXPORT __attribute__((visibility("default")))

#define POLYNOMIAL 0x82f63b78u
/*
 * Bytes per *lane*: one of three adjacent parts of the input, whose CRCs are computed in parallel. The crc32
 * instruction has a latency of 3 cycles, but one can start in every cycle. To combine two lanes, a lookup table
 * advances the first CRC as if a lane of zero bytes followed, and the result is XORed with the second.
 */
#define LANE_LONG 2048
#define LANE_SHORT 192

static uint32_t slices[8][256];
static uint32_t over_long[4][256], over_short[4][256];
static int has_instruction;

/*
 * Fills a table that extends a CRC with `length` zero bytes. The map is linear, so the images of the 32 single bits
 * determine it.
 */
static void make_zeros(uint32_t table[4][256], size_t length) {
  uint32_t image[32];
  for (int bit = 0; bit < 32; bit++) {
    uint32_t crc = 1u << bit;
    for (size_t i = 0; i < length; i++) crc = slices[0][crc & 255] ^ (crc >> 8);
    image[bit] = crc;
  }
  for (int byte = 0; byte < 4; byte++) {
    for (int value = 0; value < 256; value++) {
      uint32_t crc = 0;
      for (int bit = 0; bit < 8; bit++) {
        if (value >> bit & 1) crc ^= image[8 * byte + bit];
      }
      table[byte][value] = crc;
    }
  }
}

static inline uint32_t carry(uint32_t table[4][256], uint32_t crc) {
  return table[0][crc & 255] ^ table[1][crc >> 8 & 255] ^ table[2][crc >> 16 & 255] ^ table[3][crc >> 24];
}

static inline uint64_t load8(const uint8_t *at) {
  uint64_t word;
  memcpy(&word, at, 8);
  return word;
}

#if defined(__x86_64__)
#define HARDWARE __attribute__((target("sse4.2")))
#define STEP8(crc, word) ((uint32_t)__builtin_ia32_crc32di((crc), (word)))
#define STEP1(crc, byte) __builtin_ia32_crc32qi((crc), (byte))
static int detect(void) { return __builtin_cpu_supports("sse4.2"); }
#elif defined(__aarch64__)
#include <arm_acle.h>
#include <sys/auxv.h>
#define HARDWARE __attribute__((target("+crc")))
#define STEP8(crc, word) __crc32cd((crc), (word))
#define STEP1(crc, byte) __crc32cb((crc), (byte))
static int detect(void) { return (getauxval(AT_HWCAP) & (1 << 7)) != 0; /* HWCAP_CRC32 */ }
#else
static int detect(void) { return 0; }
#endif

#ifdef HARDWARE
HARDWARE static inline uint32_t lanes(uint32_t a, const uint8_t *at, size_t lane, uint32_t table[4][256]) {
  uint32_t b = 0, c = 0;
  for (size_t i = 0; i < lane; i += 8) {
    a = STEP8(a, load8(at + i));
    b = STEP8(b, load8(at + lane + i));
    c = STEP8(c, load8(at + 2 * lane + i));
  }
  return carry(table, carry(table, a) ^ b) ^ c;
}

HARDWARE static uint32_t crc_hardware(uint32_t crc, const uint8_t *at, size_t length) {
  for (; length >= 3 * LANE_LONG; at += 3 * LANE_LONG, length -= 3 * LANE_LONG) {
    crc = lanes(crc, at, LANE_LONG, over_long);
  }
  for (; length >= 3 * LANE_SHORT; at += 3 * LANE_SHORT, length -= 3 * LANE_SHORT) {
    crc = lanes(crc, at, LANE_SHORT, over_short);
  }
  for (; length >= 8; at += 8, length -= 8) crc = STEP8(crc, load8(at));
  for (; length > 0; at++, length--) crc = STEP1(crc, *at);
  return crc;
}
#endif

/* Older compilers do not support VPCLMULQDQ. */
#if defined(__x86_64__) && (__GNUC__ >= 8 || __clang_major__ >= 8)
/*
 * Size of the blocks in which large inputs are *folded*, if the CPU can do four carry-less multiplications at once.
 * Folding multiplies a block, as a polynomial, by x^(its size in bits), and XORs it into the next block. That shortens
 * the input without changing its CRC, and is repeated until one block is left.
 */
#define BLOCK_BYTES 256
#define FOLDED_BYTES_MIN 1024
#define VECTORS (BLOCK_BYTES / sizeof(vector))

typedef uint64_t vector __attribute__((vector_size(64)));
typedef vector unaligned_vector __attribute__((aligned(1), may_alias));

/* Folding constants for the first and second half of each 16 bytes. */
static uint64_t factors[2];
static int can_fold;

/* x^exponent, modulo the polynomial. */
static uint32_t power(int exponent) {
  uint32_t value = 1u << 31;
  while (exponent-- > 0) value = value & 1 ? value >> 1 ^ POLYNOMIAL : value >> 1;
  return value;
}

static void prepare_folding(void) {
  can_fold = __builtin_cpu_supports("avx512f") && __builtin_cpu_supports("vpclmulqdq");
  /* The product of a 64-bit and a 32-bit reflected value is shifted by 33 bits. */
  factors[0] = power(8 * BLOCK_BYTES + 64 - 33);
  factors[1] = power(8 * BLOCK_BYTES - 33);
}

/* Uses inline assembly, because including the intrinsics header doubles the build time. */
__attribute__((target("avx512f"))) static uint32_t crc_folded(uint32_t crc, const uint8_t *at, size_t length) {
  const uint64_t first = factors[0], second = factors[1];
  const vector by = {first, second, first, second, first, second, first, second};
  vector block[VECTORS];
  for (size_t i = 0; i < VECTORS; i++) block[i] = ((const unaligned_vector *)at)[i];
  block[0] ^= (vector){crc};
  for (at += BLOCK_BYTES, length -= BLOCK_BYTES; length >= BLOCK_BYTES; at += BLOCK_BYTES, length -= BLOCK_BYTES) {
#pragma GCC unroll 4
    for (size_t i = 0; i < VECTORS; i++) {
      vector low, high;
      __asm__("vpclmulqdq $0x00, %2, %1, %0" : "=v"(low) : "v"(block[i]), "v"(by));
      __asm__("vpclmulqdq $0x11, %2, %1, %0" : "=v"(high) : "v"(block[i]), "v"(by));
      block[i] = low ^ high ^ ((const unaligned_vector *)at)[i];
    }
  }
  crc = crc_hardware(0, (const uint8_t *)block, BLOCK_BYTES);
  __builtin_ia32_vzeroupper(); /* the compiler omits it here, which would slow down later SSE instructions */
  return crc_hardware(crc, at, length);
}
#endif

static uint32_t crc_software(uint32_t crc, const uint8_t *at, size_t length) {
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
  for (; length >= 8; at += 8, length -= 8) {
    uint64_t word = load8(at) ^ crc;
    crc = 0;
    for (int i = 0; i < 8; i++) crc ^= slices[7 - i][word >> 8 * i & 255];
  }
#endif
  for (; length > 0; at++, length--) crc = slices[0][(crc ^ *at) & 255] ^ (crc >> 8);
  return crc;
}

/* Runs when the library is loaded, so the tables are complete before any call. */
__attribute__((constructor)) static void prepare_crc(void) {
  for (uint32_t value = 0; value < 256; value++) {
    uint32_t crc = value;
    for (int bit = 0; bit < 8; bit++) crc = crc & 1 ? crc >> 1 ^ POLYNOMIAL : crc >> 1;
    slices[0][value] = crc;
  }
  for (int slice = 1; slice < 8; slice++) {
    for (int value = 0; value < 256; value++) {
      uint32_t before = slices[slice - 1][value];
      slices[slice][value] = slices[0][before & 255] ^ before >> 8;
    }
  }
  has_instruction = detect();
  if (has_instruction) {
    make_zeros(over_long, LANE_LONG);
    make_zeros(over_short, LANE_SHORT);
#ifdef FOLDED_BYTES_MIN
    prepare_folding();
#endif
  }
}

/* The fallback of `walrus_crc32c` for CPUs that cannot fold. Exported so that tests can run it on any CPU. */
EXPORT uint32_t walrus_crc32c_unfolded(const uint8_t *bytes, uint32_t start, uint32_t end, uint32_t seed) {
#ifdef HARDWARE
  if (has_instruction) return ~crc_hardware(~seed, bytes + start, end - start);
#endif
  return ~crc_software(~seed, bytes + start, end - start);
}

/* Returns the CRC of bytes[start, end), continuing from `seed` (initially 0). */
EXPORT uint32_t walrus_crc32c(const uint8_t *bytes, uint32_t start, uint32_t end, uint32_t seed) {
#ifdef FOLDED_BYTES_MIN
  if (can_fold && end - start >= FOLDED_BYTES_MIN) return ~crc_folded(~seed, bytes + start, end - start);
#endif
  return walrus_crc32c_unfolded(bytes, start, end, seed);
}

/* Table-driven variant of `walrus_crc32c`. Tests compare the two. */
EXPORT uint32_t walrus_crc32c_software(const uint8_t *bytes, uint32_t start, uint32_t end, uint32_t seed) {
  return ~crc_software(~seed, bytes + start, end - start);
}
