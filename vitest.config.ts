import { defineConfig } from "vitest/config";
import { filePatterns, levels } from "./test/harness/runner/levels.ts";
import { SlowFirstSequencer } from "./test/harness/runner/sequencer.ts";

const isLongRun = process.env["FENCELINE_LONG"] === "1";

export default defineConfig({
  test: {
    reporters: ["default"],
    sequence: { sequencer: SlowFirstSequencer },
    projects: levels.map((level, groupOrder) => ({
      test: {
        name: level.name,
        include: filePatterns(level),
        exclude: ["**/node_modules/**", ...(isLongRun ? [] : (level.longRunOnly ?? []))],
        setupFiles: level.isFast ? ["test/harness/runner/forbid-subprocesses.ts"] : [],
        sequence: { groupOrder },
        maxWorkers: 2,
        // Generous timeouts tolerate a busy machine and still catch hangs.
        expect: { poll: { timeout: 10_000 } },
        testTimeout: 20_000,
        ...level.vitest,
      },
    })),
  },
});
