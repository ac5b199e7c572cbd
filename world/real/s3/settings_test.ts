import assert from "node:assert/strict";
import { inFolder } from "../../../tests/helpers/world/mod.ts";
import type { ObjectStoreError } from "../../object_store.ts";
import { readSettings } from "./settings.ts";

const read = (variables: Record<string, string>) => readSettings((name) => variables[name]);

Deno.test("readSettings() reads the AWS profile, and prefers environment variables", () =>
  inFolder(async (folder) => {
    const profile = { AWS_CONFIG_FILE: `${folder}/config`, AWS_PROFILE: "backup" };
    await Deno.writeTextFile(
      profile.AWS_CONFIG_FILE,
      `[default]\nregion = us-west-2
[profile backup]\nregion = eu-west-1\nservices = own\nendpoint_url = https://all.example
request_checksum_calculation = when_required\ns3 =\n  addressing_style = virtual
[services own]\ns3 =\n  endpoint_url = https://s3.example/\n`,
    );
    const main = async (variables: Record<string, string>) => {
      const settings = await read({ ...profile, ...variables });
      return [settings.region, settings.endpoint, settings.addressingStyle, settings.checksum];
    };
    assert.deepEqual(await main({}), ["eu-west-1", "https://s3.example", "virtual", "md5"]);
    const variables = {
      AWS_REGION: "auto",
      AWS_ENDPOINT_URL: "http://other:9000",
      WALRUS_S3_ADDRESSING_STYLE: "path",
      WALRUS_S3_CHECKSUM: "crc32c",
    };
    assert.deepEqual(await main(variables), ["auto", "http://other:9000", "path", "crc32c"]);
    assert.equal((await main({ AWS_IGNORE_CONFIGURED_ENDPOINT_URLS: "true" }))[1], undefined);
  }));

Deno.test("readSettings() names an invalid setting, its value and the choices", async () => {
  await assert.rejects(read({ WALRUS_S3_CHECKSUM: "sha1" }), {
    message: 'invalid value "sha1" for WALRUS_S3_CHECKSUM',
    advice: "Use auto, crc32c, md5 or none",
  });
  await assert.rejects(read({ WALRUS_S3_ENCRYPTION: "AES256", WALRUS_S3_KMS_KEY_ID: "k" }), {
    advice: "Use aws:kms, or unset WALRUS_S3_KMS_KEY_ID",
  });
  const byAddress = { AWS_ENDPOINT_URL: "http://10.0.0.1", WALRUS_S3_ADDRESSING_STYLE: "virtual" };
  await assert.rejects(read(byAddress), { advice: /IP address/ });
  await assert.rejects(read({ AWS_CA_BUNDLE: "/missing.pem" }), /failed to read AWS_CA_BUNDLE/);
  await assert.rejects(read({ AWS_CONFIG_FILE: "/" }), /failed to read AWS_CONFIG_FILE/);
});

Deno.test("readSettings() never quotes the password of an endpoint", async () => {
  const urls = [
    "key:hunter2@minio:9000",
    "https://key:hunter2@minio",
    "https://key:1/hunter2@minio",
    "ftp://key:hunter2 and @ more@minio",
    "hunter2@minio",
    "minio/?token=hunter2",
  ];
  for (const name of ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"]) {
    for (const url of urls) {
      await assert.rejects(read({ [name]: url }), ({ advice, message }: ObjectStoreError) => {
        assert.match(message, new RegExp(`^invalid value .*minio.* for ${name}$`));
        assert.doesNotMatch(message + advice, /hunter2/);
        return true;
      });
    }
  }
});
