// The recommended rules of ESLint and typescript-eslint. `cargo xtask web --check` checks the types.
import js from "@eslint/js";
import typescript from "typescript-eslint";

export default [js.configs.recommended, ...typescript.configs.recommended];
