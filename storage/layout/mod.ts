/**
 * The on-disk format: data files with extents, frames (`frame.ts`), the catalog
 * (`catalog_record.ts`), checkpoints (`checkpoint.ts`), the commit record (`commit_record.ts`) and
 * the cold list (`cold_record.ts`). This module locates, encodes and decodes data, and contains no
 * policy. Uses `common/`.
 *
 * @module
 */

export * from "./catalog_record.ts";
export * from "./checkpoint.ts";
export * from "./cold_record.ts";
export * from "./commit_record.ts";
export * from "./data_files.ts";
export * from "./data_records.ts";
export * from "./extent.ts";
export * from "./extent_cursor.ts";
export * from "./extent_overlaps.ts";
export * from "./file_footer.ts";
export * from "./frame.ts";
export * from "./frame_indexes.ts";
export * from "./free_space.ts";
export * from "./intake_file.ts";
export * from "./limits.ts";
export * from "./log_name.ts";
export * from "./lost_sector.ts";
export * from "./store_files.ts";
export * from "./store_image.ts";
