/**
 * Files that are replaced as a whole: whoever reads one finds the old content or the new, never a part. They are few, small
 * and in RAM, so they are written at once: each promise of the file system would leave memory behind for a later collection.
 */
import path from "node:path";
import { skippedFile } from "../api/agent-config.ts";
import { fs } from "../runtime/builtin.ts";

/** `mode`: of the file. */
export const replaceFile = (file: string, text: string, mode: number): void => {
  const draft = path.join(path.dirname(file), `.${path.basename(file)}.new`);
  // With its encoding named, a text goes out without a buffer that would outlive it.
  fs.writeFileSync(draft, text, { mode, encoding: "utf8" });
  fs.renameSync(draft, file);
};

/** What the containers of a pod look for before they start: left, they end with success, and print why. */
export interface SkipNote {
  left(): boolean;
  /** `why`: one line. */
  leave(why: string): void;
}

/** `folder`: that of all resources. */
export const makeSkipNote = (folder: string): SkipNote => {
  const file = path.join(folder, skippedFile);
  return { left: () => fs.existsSync(file), leave: (why) => replaceFile(file, `${why}\n`, 0o644) };
};

/** What an app reads of one resource. `token`: while `held` or `uncertain`. */
export interface AppState {
  state: string;
  token: string | undefined;
  /** The content of `holding.json`. */
  holding: string;
}

export interface AppFiles {
  /** Puts down what changed, so that a reader who finds `held` finds the token too. */
  show(shown: AppState): void;
}

/** `folder` is made where it is missing. Everybody in the pod may read. */
export const makeAppFiles = (folder: string): AppFiles => {
  const file = (name: string) => path.join(folder, name);
  let last: { state: string; token: string | undefined } | undefined;
  return {
    show({ state, token, holding }) {
      if (last === undefined) fs.mkdirSync(folder, { recursive: true, mode: 0o755 });
      const before = last;
      last = { state: "", token: "" };
      // An agent before this one may have left anything.
      if (before === undefined || before.token !== token)
        if (token === undefined) fs.rmSync(file("token"), { force: true });
        else replaceFile(file("token"), token, 0o644);
      if (before?.state !== state) replaceFile(file("state"), state, 0o644);
      replaceFile(file("holding.json"), holding, 0o644);
      last = { state, token };
    },
  };
};
