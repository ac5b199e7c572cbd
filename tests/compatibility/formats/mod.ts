/**
 * Freezes the bytes that a release reads and writes: on disk, in the bucket and between nodes. No
 * cluster runs, so a change of timing affects nothing here.
 *
 * @module
 */

import assert from "node:assert/strict";
import { METADATA_FORMAT } from "../../../server/common/metadata_version.ts";
import { type Declarations, declarationsAt } from "./codecs.ts";
import { type JsonShapes, jsonShapes } from "./json_shapes.ts";
import { generateSamples, type SampledCodec, type Samples } from "./samples.ts";
import { vectorsAt } from "./vectors.ts";

/** The formats of a release. */
export interface FrozenFormats extends Omit<Declarations, "codecs"> {
  /** The newest metadata version of the release. */
  format: number;
  samples: Record<string, Samples>;
  vectors: unknown;
  shapes: JsonShapes;
}

/** Returns the samples of a codec. @throws {Error} if none can be generated. */
export function requireSamples(name: string, codec: SampledCodec): Samples {
  const samples = generateSamples(codec);
  assert.ok(
    samples.valid.length > 0,
    `No valid input was found for ${name}. Extend WRITERS in tests/compatibility/formats/samples.ts.`,
  );
  return samples;
}

/** Returns the formats of this build. */
export async function freezeFormats(): Promise<FrozenFormats> {
  const format = METADATA_FORMAT;
  const { codecs, methods, tables } = await declarationsAt(format);
  const samples = Object.fromEntries(
    Object.entries(codecs).map(([name, codec]) => [name, requireSamples(name, codec)]),
  );
  return {
    format,
    methods,
    tables,
    samples,
    vectors: await vectorsAt(format),
    shapes: jsonShapes(methods),
  };
}
