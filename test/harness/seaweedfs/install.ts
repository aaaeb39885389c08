/** Installs SeaweedFS from conda-forge into the project's cache. */
import { installFromConda } from "../conda.ts";

/** 4.09 checks a write's condition before it reads the body, so it accepts racing conditional writes. */
export const seaweedVersions = { sound: "4.18", racy: "4.09" } as const;

export const installSeaweed = (version: string = seaweedVersions.sound): Promise<string> =>
  installFromConda("seaweedfs", version, "weed");
