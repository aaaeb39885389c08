import { defineConfig, type OxlintOverride } from "oxlint";

/** The directories that each src directory may import. See docs/development/architecture.md. */
export const allowedImports: Record<string, readonly string[]> = {
  core: [],
  api: ["core"],
  manifests: ["core", "api"],
  runtime: ["core", "api"],
  kube: ["core", "api", "runtime"],
  postgres: ["core", "api", "runtime"],
  "token-store": ["core", "api", "runtime", "kube", "postgres"],
  s3: ["holder", "core", "api", "runtime"],
  boundary: ["core", "api", "runtime", "kube", "postgres", "s3"],
  "task-store": ["core", "api", "runtime", "kube"],
  coordinator: ["core", "api", "runtime", "kube", "token-store", "boundary", "task-store"],
  controller: ["core", "api", "runtime", "kube", "token-store", "boundary", "task-store"],
  webhook: ["core", "api", "runtime", "kube", "token-store", "boundary"],
  certificates: ["core", "api", "runtime", "kube"],
  holder: ["core", "api", "runtime"],
  agent: ["holder", "core", "api", "runtime"],
  ledger: ["core", "api", "runtime", "postgres"],
  gateway: ["ledger", "holder", "core", "api", "runtime"],
  client: ["holder", "s3", "ledger", "core", "api", "runtime"],
  cli: ["manifests", "holder", "s3", "kube", "postgres", "boundary", "ledger", "core", "api", "runtime"],
  server: [
    "core",
    "api",
    "runtime",
    "kube",
    "postgres",
    "token-store",
    "boundary",
    "task-store",
    "coordinator",
    "controller",
    "certificates",
    "webhook",
    "ledger",
    "gateway",
  ],
  dev: [
    "server",
    "core",
    "api",
    "runtime",
    "kube",
    "postgres",
    "token-store",
    "boundary",
    "task-store",
    "coordinator",
    "controller",
    "holder",
    "client",
    "cli",
    "ledger",
    "gateway",
  ],
};

const directories = Object.keys(allowedImports);

/** Packages that only one directory may import. */
const packageOwners: Record<string, string> = {
  "@kubernetes/client-node": "kube",
  pg: "postgres",
  "@aws-sdk": "s3",
};

const clockMessage = "Time and randomness come from src/runtime, passed in as arguments.";

const clocks = ["Date", "performance", "setTimeout", "setInterval", "setImmediate", "crypto"];

/** Modules that expose time, randomness or process state, which the rules for globals do not catch. */
const hiddenClocks = [
  { regex: "^(node:)?(timers(/.*)?|perf_hooks|process)$", message: clockMessage },
  {
    regex: "^(node:)?crypto$",
    importNames: ["default", "randomUUID", "randomBytes", "randomInt", "getRandomValues", "webcrypto"],
    message: clockMessage,
  },
];

const importRules = (folder: string): OxlintOverride => {
  const forbidden = directories.filter(
    (other) => other !== folder && !allowedImports[folder]?.includes(other),
  );
  const patterns = [
    {
      regex: `^(\\.\\./)+(src/)?(${forbidden.join("|")})/|/main\\.ts$`,
      message: `src/${folder} may not import this directory: see docs/development/architecture.md.`,
    },
    ...Object.entries(packageOwners)
      .filter(([, owner]) => owner !== folder)
      .map(([name, owner]) => ({
        group: [name, `${name}/**`],
        message: `Only src/${owner} imports ${name}.`,
        // The client library accepts a pool created by the application.
        allowTypeImports: folder === "client",
      })),
    ...(folder === "runtime" ? [] : hiddenClocks),
    ...(folder === "core"
      ? [{ regex: "^[^.]", message: "src/core must stay pure and may import only its own modules." }]
      : []),
  ];
  return {
    files: [`src/${folder}/**/*.ts`],
    rules: { "no-restricted-imports": ["error", { patterns }] },
  };
};

export default defineConfig({
  plugins: ["eslint", "typescript", "unicorn", "oxc", "import", "promise", "node", "vitest"],
  categories: { correctness: "error", suspicious: "error" },
  options: { typeAware: true },
  ignorePatterns: ["dist", "coverage", "**/generated"],
  rules: {
    "typescript/no-floating-promises": "error",
    "typescript/no-misused-promises": "error",
    "typescript/switch-exhaustiveness-check": ["error", { considerDefaultExhaustiveForUnions: true }],
    "typescript/no-explicit-any": "error",
    "typescript/no-non-null-assertion": "error",
    "typescript/ban-ts-comment": "error",
    "typescript/consistent-type-imports": "error",
    "import/no-cycle": ["error", { ignoreTypes: false }],
    "import/no-default-export": "error",
    "no-console": "error",
    "no-var": "error",
    "prefer-const": "error",
    eqeqeq: "error",
    // tsc checks this too, and recognizes exhaustive switches.
    "typescript/consistent-return": "off",
    "no-await-in-loop": "off",
    "no-shadow": "off",
    "import/no-unassigned-import": "off",
    "promise/always-return": "off",
    "typescript/no-unsafe-type-assertion": "off",
    // This rule targets Express; Fastify awaits async handlers.
    "oxc/no-async-endpoint-handlers": "off",
    "vitest/no-conditional-tests": "off",
    "vitest/require-mock-type-parameters": "off",
  },
  overrides: [
    {
      // Only main.ts and runtime may access process state. Banning clock globals also keeps wall-clock time out of
      // token decisions.
      files: ["src/**/*.ts"],
      excludeFiles: ["src/main.ts", "src/runtime/**", "src/manifests/generate.ts"],
      rules: {
        "no-restricted-globals": ["error", ...clocks.map((name) => ({ name, message: clockMessage }))],
        "no-restricted-properties": [
          "error",
          ...clocks.map((property) => ({ object: "globalThis", property, message: clockMessage })),
          { object: "Math", property: "random", message: clockMessage },
          { object: "process", property: "env", message: "Only src/main.ts reads the environment." },
          { object: "process", property: "argv", message: "Only src/main.ts reads the arguments." },
          { object: "process", property: "hrtime", message: clockMessage },
        ],
      },
    },
    ...directories.map(importRules),
    {
      files: ["*.config.ts", "site/.vitepress/**", "site/source/*"],
      rules: { "import/no-default-export": "off" },
    },
    // Allow helpers inside the describe block that uses them.
    { files: ["**/*.test.ts"], rules: { "unicorn/consistent-function-scoping": "off" } },
    {
      files: [
        "test/**",
        "deploy/**",
        "examples/**",
        "site/main.ts",
        "src/main.ts",
        "src/manifests/generate.ts",
      ],
      rules: { "no-console": "off" },
    },
  ],
});
