/**
 * The functions that the shim exports for disk access and checksums.
 *
 * @module
 */

export const SHIM_ABI = 13;

export const SYMBOLS = {
  walrus_abi: { parameters: [], result: "u32" },
  walrus_ring_open: { parameters: ["u32", "u32", "buffer"], result: "pointer" },
  walrus_ring_close: { parameters: ["pointer"], result: "void" },
  walrus_commit: {
    parameters: ["pointer", "buffer", "u32", "u32"],
    result: "void",
    nonblocking: true,
  },
  walrus_writer_open: { parameters: ["buffer"], result: "pointer" },
  walrus_writer_close: { parameters: ["pointer"], result: "void" },
  walrus_writer_start: {
    parameters: ["pointer", "i32", "i32", "f64", "buffer", "u32", "u32", "u32"],
    result: "i32",
  },
  walrus_writer_result: { parameters: ["pointer"], result: "i32" },
  walrus_writer_wait: { parameters: ["pointer"], result: "i32", nonblocking: true },
  walrus_read: { parameters: ["pointer", "buffer", "u32"], result: "void", nonblocking: true },
  walrus_read_cached: { parameters: ["buffer", "u32"], result: "u32" },
  walrus_advise_huge: { parameters: ["buffer", "u32"], result: "void" },
  walrus_fallocate: { parameters: ["i32", "f64", "f64"], result: "i32", nonblocking: true },
  walrus_survive_size_limit: { parameters: [], result: "void" },
  walrus_crc32c: { parameters: ["buffer", "u32", "u32", "u32"], result: "u32" },
} as const satisfies Deno.ForeignLibraryInterface;

/** The loaded library. */
export type Library = Deno.DynamicLibrary<typeof SYMBOLS>;
