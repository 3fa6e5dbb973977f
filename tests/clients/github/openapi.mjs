// Validation of REST requests and responses against GitHub's OpenAPI description.
import { readFileSync } from "node:fs";
import { Violation } from "./errors.mjs";

const DESCRIPTION = "@octokit/openapi/generated/api.github.com.json";
const JSON_TYPE = "application/json";
const BASIC_ERROR = { $ref: "#/components/schemas/basic-error" };
const FORMATS = {
  "date-time": /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/,
  uri: (text) => URL.canParse(text),
};
const PLACEHOLDERS = {
  "date-time": "2020-01-01T00:00:00Z",
  uri: "https://forge.invalid/placeholder",
  string: "",
  integer: 0,
  number: 0,
  boolean: false,
  array: [],
  object: {},
};

const mapValues = (object, change) =>
  Object.fromEntries(Object.entries(object).map(([key, value]) => [key, change(value)]));

export class OpenApi {
  #description;
  #ajv;
  #registered = new Set();
  #validators = new Map();

  /** `require` loads packages from the folder of the schemas. */
  constructor(require) {
    this.#description = JSON.parse(readFileSync(require.resolve(DESCRIPTION), "utf8"));
    const Ajv = require("ajv");
    this.#ajv = new Ajv({
      strict: false,
      logger: false,
      meta: false,
      validateSchema: false,
      inlineRefs: false,
      code: { optimize: false },
      formats: FORMATS,
    });
  }

  #resolve(node) {
    if (!node?.$ref) return node;
    const keys = node.$ref.split("/").slice(1);
    return this.#resolve(keys.reduce((parent, key) => parent[key], this.#description));
  }

  /** Converts an OpenAPI 3.0 schema to JSON Schema, and registers the schemas that it refers to. */
  #convert(schema) {
    const convert = (it) => this.#convert(it);
    if (schema.$ref) {
      const name = schema.$ref.split("/").at(-1);
      if (!this.#registered.has(name)) {
        this.#registered.add(name);
        this.#ajv.addSchema(convert(this.#resolve(schema)), `github:/${name}`);
      }
      return { $ref: `github:/${name}` };
    }
    const { nullable, ...result } = schema;
    for (const key of ["example", "examples", "discriminator"]) delete result[key];
    for (const key of ["allOf", "anyOf", "oneOf"]) result[key] &&= result[key].map(convert);
    for (const key of ["items", "additionalProperties", "not"]) {
      if (typeof result[key] === "object") result[key] = convert(result[key]);
    }
    result.properties &&= mapValues(result.properties, convert);
    return nullable ? { if: { type: "null" }, else: result } : result;
  }

  #validate(schema, value, dataVar) {
    if (!this.#validators.has(schema)) {
      this.#validators.set(schema, this.#ajv.compile(this.#convert(schema)));
    }
    const validate = this.#validators.get(schema);
    if (!validate(value)) throw new Violation(this.#ajv.errorsText(validate.errors, { dataVar }));
  }

  /** Rejects fields that the schema permits but does not name, since they are misspellings. */
  #checkFieldNames(schema, value, place) {
    const { properties, items } = this.#resolve(schema);
    if (typeof value !== "object" || value === null || !(properties ?? items)) return;
    for (const [key, field] of Object.entries(value)) {
      if (field === undefined) continue;
      const fieldSchema = items ?? properties[key];
      if (!fieldSchema) throw new Violation(`${place} has the unknown field "${key}"`);
      this.#checkFieldNames(fieldSchema, field, `${place}/${key}`);
    }
  }

  /** Returns `value` with a placeholder in each required field that it lacks. */
  #fill(reference, value) {
    const schema = this.#resolve(reference);
    if (value === null || (value === undefined && schema.nullable)) return null;
    const variants = schema.allOf ?? (schema.oneOf ?? schema.anyOf)?.slice(0, 1);
    if (variants) return variants.reduce((result, it) => this.#fill(it, result), value);
    value ??= schema.enum?.[0] ?? PLACEHOLDERS[schema.format] ?? PLACEHOLDERS[schema.type];
    if (Array.isArray(value)) return value.map((item) => this.#fill(schema.items, item));
    if (!schema.properties) return value;
    const result = { ...value };
    for (const [key, field] of Object.entries(schema.properties)) {
      if (result[key] !== undefined || schema.required?.includes(key)) {
        result[key] = this.#fill(field, result[key]);
      }
    }
    return result;
  }

  /** Returns the description of a route, whose path is relative to the repository. */
  operation(method, template) {
    const path = `/repos/{owner}/{repo}${template}`.replace(/\/$/, "");
    const operation = this.#description.paths[path]?.[method.toLowerCase()];
    if (!operation) throw new Violation(`GitHub has no route ${method} ${path}`);
    return operation;
  }

  checkRequest(operation, { params, query, body }) {
    const parameters = operation.parameters.map((it) => this.#resolve(it));
    for (const [place, values] of Object.entries({ path: params, query })) {
      for (const [name, text] of Object.entries(values)) {
        const schema = parameters.find((it) => it.in === place && it.name === name)?.schema;
        if (!schema) throw new Violation(`unknown ${place} parameter "${name}"`);
        const isParsed = ["integer", "boolean"].includes(this.#resolve(schema).type);
        const value = isParsed && /^(0|[1-9]\d*|true|false)$/.test(text) ? JSON.parse(text) : text;
        this.#validate(schema, value, `${place} parameter ${name}`);
      }
    }
    const schema = operation.requestBody?.content[JSON_TYPE].schema;
    if (body === undefined) {
      if (operation.requestBody?.required) throw new Violation("the request has no body");
      return;
    }
    if (!schema) throw new Violation("the route takes no request body");
    this.#validate(schema, body, "request");
    this.#checkFieldNames(schema, body, "request");
  }

  /** Returns the completed, validated body. The description omits many error statuses. */
  completeResponse(operation, status, body) {
    const response = this.#resolve(operation?.responses[status]);
    const schema = response?.content?.[JSON_TYPE]?.schema ?? (status >= 300 ? BASIC_ERROR : null);
    if (!schema) throw new Violation(`the route has no response with status ${status}`);
    if (status < 300) this.#checkFieldNames(schema, body, "response");
    const result = this.#fill(schema, body);
    this.#validate(schema, result, "response");
    return result;
  }
}
