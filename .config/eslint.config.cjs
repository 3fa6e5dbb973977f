// ESLint's recommended rules for browser scripts. ops/test installs the packages and names the files.
const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  js.configs.recommended,
  { files: ["node/page/*.js"], languageOptions: { sourceType: "module", globals: globals.browser } },
  { files: ["node/page/session.js"], languageOptions: { sourceType: "script" } },
];
