// ESLint's recommended rules for the scripts of the web UI, the plugins of agents and the local
// GitHub server. ops/test installs the packages and names the files.
const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  js.configs.recommended,
  {
    files: ["node/web/page/*.js"],
    languageOptions: { sourceType: "module", globals: globals.browser },
  },
  { files: ["node/web/page/session.js"], languageOptions: { sourceType: "script" } },
  { files: ["adapter/vendors/src/*/*.js"], languageOptions: { globals: globals.nodeBuiltin } },
  { files: ["ops/packaging/*.cjs"], languageOptions: { globals: globals.node } },
  { files: ["tests/clients/**/*.mjs"], languageOptions: { globals: globals.nodeBuiltin } },
];
