// typescript-eslint needs the API of TypeScript 6, so package.json installs that as `typescript`. `tsc` is `@typescript/native`.
import js from "@eslint/js";
import typescript from "typescript-eslint";

export default [
  { ignores: ["dist", "build", "hosts", "src/contract.ts", "tests/released"] },
  js.configs.recommended,
  { languageOptions: { globals: { URL: "readonly" } }, linterOptions: { reportUnusedDisableDirectives: "error" } },
  ...typescript.configs.strictTypeChecked.map((config) => ({ ...config, files: ["**/*.{ts,mts}"] })),
  {
    files: ["**/*.{ts,mts}"],
    languageOptions: { parserOptions: { project: ["tsconfig.json", "tests/tsconfig.json"] } },
    rules: {
      eqeqeq: "error",
      "max-len": ["error", 130],
      // It asks for `!` in place of `as`, which another rule forbids.
      "@typescript-eslint/non-nullable-type-assertion-style": "off",
      "@typescript-eslint/restrict-template-expressions": ["error", { allowNumber: true }],
      "@typescript-eslint/no-floating-promises": [
        "error",
        { allowForKnownSafeCalls: [{ from: "package", package: "node:test", name: "test" }] },
      ],
    },
  },
  // check.sh copies the programs for hosts there. Their frameworks are not installed, so they have no types.
  { ...typescript.configs.disableTypeChecked, files: ["recipes/**"] },
  {
    files: ["recipes/**"],
    languageOptions: { globals: { console: "readonly", process: "readonly", Response: "readonly" } },
  },
  {
    files: ["recipes/*.mts"],
    rules: { "@typescript-eslint/no-extraneous-class": ["error", { allowWithDecorator: true }] },
  },
];
