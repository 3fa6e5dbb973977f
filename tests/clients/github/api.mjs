// Request handling: logins, rate limits, redirects, counts, and dispatch to REST and GraphQL.
import { createRequire } from "node:module";
import { resolve } from "node:path";
import { control } from "./control.mjs";
import { ApiError, Violation, found } from "./errors.mjs";
import { GraphQl } from "./graphql.mjs";
import { OpenApi } from "./openapi.mjs";
import { findRoute } from "./routes.mjs";
import { State, increment, isUser, newCounts } from "./state.mjs";

const API_VERSION = "2022-11-28";
const DOCUMENTATION = "https://docs.github.com/rest";
const REPOSITORY_PATH = /^\/api\/v3\/(?:repos\/([^/]+\/[^/]+)|repositories\/(\d+))(\/.+)?$/;
const PADDING_LINE = "2020-01-01T00:00:00.0000000Z    Compiling a dependency of shop.\n";
const PADDING_CHUNK = Buffer.from(PADDING_LINE.repeat(1024));

/** Yields a job's log. The padding is rounded up to whole lines. */
function* logChunks({ logPadding, log }) {
  const size = Math.ceil(logPadding / PADDING_LINE.length) * PADDING_LINE.length;
  for (let left = size; left > 0; left -= PADDING_CHUNK.length) {
    yield PADDING_CHUNK.subarray(0, left);
  }
  yield Buffer.from(log);
}

export class Api {
  #state;
  #openApi;
  #graphQl;

  constructor({ schemas, origin }) {
    const require = createRequire(resolve(schemas, "package.json"));
    this.#state = new State(origin);
    this.#openApi = new OpenApi(require);
    this.#graphQl = new GraphQl(require, schemas);
  }

  /** Takes `{method, url, headers, text, isSocket}`. Returns `{status, headers, body, chunks}`. */
  respond(incoming) {
    const state = this.#state;
    const { method, url, text, isSocket } = incoming;
    for (const repo of state.repos) repo.git.forgetBranches();
    try {
      const body = text ? JSON.parse(text) : undefined;
      // Only the socket's requests count: a test uses the TCP port to act as other users.
      const counts = isSocket ? state.counts : newCounts();
      return this.#dispatch({ ...incoming, state, body, counts });
    } catch (error) {
      const reason = error instanceof Violation ? error.message : error.stack;
      const message = `${method} ${url.pathname}${url.search}: ${reason}`;
      state.violations.push(message);
      return { status: 500, body: { message } };
    }
  }

  #dispatch(request) {
    const { state, method, url, counts, isSocket } = request;
    const target = `${method} ${url.pathname}`;
    if (target === "POST /control" && !isSocket) {
      return { body: control(state, request.body ?? {}) };
    }
    if (target.startsWith("GET /logs/")) {
      increment(counts.requests, "GET /logs/{job_id}");
      const job = state.repo.jobs.find(({ id }) => target === `GET /logs/${id}`);
      return this.#withApiErrors(undefined, () => ({ chunks: logChunks(found(job)) }));
    }
    if (target !== "POST /api/graphql") return this.#rest(request);
    return this.#withApiErrors(undefined, () => {
      const login = this.#admit(request, "POST /graphql");
      return { body: this.#graphQl.execute({ ...request, login }) };
    });
  }

  /** Calls `handle`, and turns an ApiError into a validated response. */
  #withApiErrors(operation, handle) {
    try {
      return handle();
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      const { status, message, errors, headers } = error;
      const body = { message, errors, documentation_url: DOCUMENTATION, status: String(status) };
      return { status, headers, body: this.#openApi.completeResponse(operation, status, body) };
    }
  }

  /** Counts a request, applies the failures that a test has set, and returns the caller's login. */
  #admit({ state, headers, counts, isSocket }, routeName) {
    increment(counts.requests, routeName);
    const login = /^(?:token|bearer) token-(.+)$/i.exec(headers.authorization ?? "")?.[1];
    if (!login || !isUser(login) || (isSocket && state.isLoginExpired)) {
      throw new ApiError(401, "Bad credentials");
    }
    if (!isSocket) return login;
    const time = performance.now();
    if (state.limitSeconds) state.limitedUntil = time + state.limitSeconds * 1000;
    state.limitSeconds = null;
    if (time < state.limitedUntil) {
      counts.limitedRequests += 1;
      const seconds = Math.ceil(Math.round(state.limitedUntil - time) / 1000);
      const message = "You have exceeded a secondary rate limit. Please wait before you try again.";
      throw new ApiError(403, message, { headers: { "retry-after": seconds } });
    }
    const index = state.refusals.findIndex((refusal) => refusal.route === routeName);
    if (index < 0) return login;
    const [{ status, message }] = state.refusals.splice(index, 1);
    throw new ApiError(status, message);
  }

  #rest(request) {
    const { state, method, url, headers, body, isSocket } = request;
    request.counts.restRequests += 1;
    const [isRepositoryPath, name, id, path = ""] = REPOSITORY_PATH.exec(url.pathname) ?? [];
    const route = isRepositoryPath && findRoute(method, path);
    if (!route) throw new Violation("this server has no such route");
    if (isSocket && headers["x-github-api-version"] !== API_VERSION) {
      throw new Violation(`the request lacks the header X-GitHub-Api-Version: ${API_VERSION}`);
    }
    const operation = this.#openApi.operation(method, route.template);
    const { params } = route;
    const query = Object.fromEntries(url.searchParams);
    this.#openApi.checkRequest(operation, { params, query, body });
    return this.#withApiErrors(operation, () => {
      const login = this.#admit(request, route.name);
      const repo = found(name ? state.findRepo(name) : state.repos.find((it) => it.id === +id));
      if (name && name.toLowerCase() !== repo.fullName.toLowerCase()) {
        const location = `${url.origin}/api/v3/repositories/${repo.id}${path}${url.search}`;
        const status = method === "GET" ? 301 : 307;
        throw new ApiError(status, "Moved Permanently", { headers: { location } });
      }
      const response = route.handle({ state, repo, login, url, params, query, body: body ?? {} });
      response.status ??= 200;
      response.body &&= this.#openApi.completeResponse(operation, response.status, response.body);
      return response;
    });
  }
}
