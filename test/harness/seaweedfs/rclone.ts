/** Copies objects with rclone, as an operator would to back up or move a bucket. */
import { exec } from "../local-cluster/exec.ts";
import { installFromConda } from "../conda.ts";
import { credentialsOf } from "./server.ts";

export const installRclone = (): Promise<string> => installFromConda("rclone", "1.73.3", "rclone");

/** Copies the current objects from one `bucket/prefix` to another, which gives them new version IDs. */
export const copyWithRclone = async (endpoint: string, from: string, to: string, flags: string[] = []) => {
  const rclone = await installRclone();
  const { accessKeyId, secretAccessKey } = credentialsOf("admin");
  const remote = `:s3,provider=SeaweedFS,endpoint='${endpoint}',access_key_id=${accessKeyId},secret_access_key=${secretAccessKey}:`;
  // Without the trailing slash, SeaweedFS describes the prefix as an empty object.
  await exec("env", [
    "-i",
    rclone,
    "--config",
    "",
    "copy",
    "--retries=1",
    ...flags,
    `${remote}${from}/`,
    `${remote}${to}/`,
  ]);
};
