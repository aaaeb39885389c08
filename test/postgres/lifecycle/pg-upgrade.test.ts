import { execFile } from "node:child_process";
import path from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { makeLab, runProgram, serverEnvironment, serverUser } from "../../harness/postgres-servers/lab.ts";
import { programsOf } from "../../harness/postgres-servers/majors.ts";
import { startServer } from "../../harness/postgres-servers/server.ts";
import { columns, fenceline, initResource, psql, rehearsalTimeout, startRehearsal } from "./rehearsal.ts";

test.for([14, 17] as const)(
  "holders resume without an operator after pg_upgrade from %i to 18",
  rehearsalTimeout,
  async (major) => {
    await using oldLab = await makeLab(programsOf(major));
    await using newLab = await makeLab(programsOf(18));
    // Both sides must agree, and version 18 enables checksums by default.
    runProgram("pg_checksums", ["--disable", "--no-sync", newLab.template], undefined, newLab.programs);
    await using oldServer = await startServer(oldLab);
    await using newServer = await startServer(newLab);
    await newServer.stop();
    await using rehearsal = await startRehearsal(oldServer);

    const resume = await rehearsal.pause();
    await oldServer.stop();
    await promisify(execFile)(
      path.join(newLab.programs, "pg_upgrade"),
      [
        "--link",
        "--no-sync",
        "-U",
        "postgres",
        "-b",
        oldLab.programs,
        "-d",
        oldServer.folder,
        "-D",
        newServer.folder,
      ],
      { ...serverUser(), cwd: newLab.folder, env: serverEnvironment() },
    );
    await newServer.start();
    rehearsal.moveAddress(newServer);

    await resume();
    await rehearsal.expectFenced();
    await rehearsal.expectTakeover();
    await rehearsal.expectNoLostWrites();
    await expect(psql(newServer, "alter table orders disable trigger all")).rejects.toThrow("is guarded");
    await psql(newServer, `create table invoices ${columns}`);
    await initResource(newServer, "invoices");
    await fenceline(newServer, "guard verify");
  },
);
