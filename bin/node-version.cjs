// Every library entry point loads this first, so an unsupported Node fails with one clear message.
const [major, minor] = process.versions.node.split(".").map(Number);

if (major < 22 || (major === 22 && minor < 19))
  throw new Error(`fenceline: the library requires Node 22.19 or newer, found ${process.versions.node}`);
