// Validation, cost and execution of queries against GitHub's GraphQL schema.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Violation } from "./errors.mjs";
import { ROOT, TypedError } from "./resolvers.mjs";

const SCHEMA = "node_modules/@octokit/graphql-schema/schema.graphql";
const MAX_PAGE_SIZE = 100;
const MAX_NODES = 500_000;
const REQUESTS_PER_POINT = 100;

/** Fails on a field that has no resolver, where the default resolver would return null. */
function fieldResolver(source, args, request, info) {
  const { fieldName, parentType } = info;
  if (!(fieldName in source)) throw new Error(`this server lacks ${parentType}.${fieldName}`);
  const field = source[fieldName];
  return typeof field === "function" ? field(args, request, info) : field;
}

export class GraphQl {
  #library;
  #schema;

  constructor(require, folder) {
    this.#library = require("graphql");
    const options = { assumeValid: true, noLocation: true };
    this.#schema = this.#library.buildSchema(readFileSync(join(folder, SCHEMA), "utf8"), options);
  }

  /**
   * Returns a query's cost in points, and enforces GitHub's limits on page sizes and nodes.
   * A connection costs one request for each parent node, assuming that all pages are full.
   */
  #cost(document, operation, variables) {
    const { Kind, getArgumentValues, getNamedType } = this.#library;
    const fragments = document.definitions.filter((it) => it.kind === Kind.FRAGMENT_DEFINITION);
    let [requests, nodes] = [0, 0];
    const visit = ({ selectionSet }, type, parents) => {
      for (const node of selectionSet.selections) {
        const name = node.name?.value;
        if (node.kind !== Kind.FIELD) {
          const fragment = name ? fragments.find((it) => it.name.value === name) : node;
          const condition = fragment.typeCondition?.name.value;
          visit(fragment, condition ? this.#schema.getType(condition) : type, parents);
          continue;
        }
        if (!node.selectionSet || name.startsWith("__")) continue;
        if (parents === null) {
          // The enclosing connection has no page size, so only its counts can be read.
          if (["nodes", "edges"].includes(name)) throw new Violation(`${type} needs first or last`);
          continue;
        }
        const field = type.getFields()[name];
        const fieldType = getNamedType(field.type);
        if (!fieldType.name.endsWith("Connection")) {
          visit(node, fieldType, parents);
          continue;
        }
        const { first, last } = getArgumentValues(field, node, variables);
        const size = first ?? last ?? null;
        if (size > MAX_PAGE_SIZE || size < 0 || (first && last)) {
          throw new Violation(`${name} needs either first or last, of at most ${MAX_PAGE_SIZE}`);
        }
        requests += parents;
        nodes += parents * size;
        visit(node, fieldType, size === null ? null : parents * size);
      }
    };
    visit(operation, this.#schema.getRootType(operation.operation), 1);
    if (nodes > MAX_NODES) throw new Violation(`the query asks for ${nodes} nodes: too many`);
    return Math.max(1, Math.round(requests / REQUESTS_PER_POINT));
  }

  /** Returns the body of the response. */
  execute(request) {
    const { parse, validate, executeSync, getOperationAST, getVariableValues } = this.#library;
    const { query, variables, operationName } = request.body ?? {};
    const schema = this.#schema;
    const reject = (errors = []) => {
      if (errors.length > 0) throw new Violation(errors.map((it) => it.message).join("; "));
    };
    const document = parse(query);
    reject(validate(schema, document));
    const operation = getOperationAST(document, operationName);
    if (!operation) throw new Violation("the request does not select one operation");
    const values = getVariableValues(schema, operation.variableDefinitions, variables ?? {});
    reject(values.errors);
    request.counts.graphqlPoints += this.#cost(document, operation, values.coerced);
    const { data, errors } = executeSync({
      schema,
      document,
      operationName,
      variableValues: variables,
      rootValue: ROOT,
      contextValue: request,
      fieldResolver,
    });
    reject(errors?.filter((error) => !(error.originalError instanceof TypedError)));
    return { data, errors: errors?.map((it) => ({ type: it.originalError.type, ...it.toJSON() })) };
  }
}
