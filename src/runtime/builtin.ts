/**
 * Node built-ins, loaded without `import` to save memory. An `import` evaluates every lazy export, which loads unused
 * code such as the fetch client, WebSocket and readline.
 */
export const crypto = process.getBuiltinModule("node:crypto");
export const fs = process.getBuiltinModule("node:fs");
export const http = process.getBuiltinModule("node:http");
export const net = process.getBuiltinModule("node:net");
