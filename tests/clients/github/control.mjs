// `POST /control`: changes that a test cannot make through GitHub's API, and the request counts.
import { Violation } from "./errors.mjs";
import { isRouteName } from "./routes.mjs";
import { Repository, newCounts, nextId, now } from "./state.mjs";

const JOB_DEFAULTS = {
  workflow: "CI",
  event: "pull_request",
  conclusion: null,
  log: "",
  logPadding: 0,
  annotations: [],
};
const SETTINGS = ["isLoginExpired", "canReadChecks", "pageSize"];

function pullOf(state, number) {
  const pull = state.repo.pull(number);
  if (!pull) throw new Violation(`no pull request has the number ${number}`);
  return pull;
}

const COMMANDS = {
  job(state, fields) {
    const ids = { id: nextId(), runId: nextId(), suiteId: nextId() };
    const given = Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== null));
    state.repo.jobs.push({ ...JOB_DEFAULTS, ...given, ...ids, createdAt: now() });
  },

  pull(state, { number, ...overrides }) {
    Object.assign(pullOf(state, number).overrides, overrides);
  },

  protection({ repo }, rules) {
    Object.assign(repo.protection, rules);
  },

  rules({ repo }, rules) {
    repo.rules = rules;
  },

  resolve(state, id) {
    const comments = state.repo.pulls.flatMap((pull) => pull.reviewComments);
    const comment = comments.find((it) => it.id === Number(id));
    if (!comment) throw new Violation(`no review comment has the id ${id}`);
    (comment.replyTo ?? comment).isResolved = true;
  },

  limitSeconds(state, seconds) {
    Object.assign(state, { limitSeconds: seconds, limitedUntil: 0 });
  },

  refuseOnce(state, refusal) {
    if (refusal.route !== "POST /graphql" && !isRouteName(refusal.route)) {
      throw new Violation(`unknown route "${refusal.route}": use a name from routes.mjs`);
    }
    state.refusals.push(refusal);
  },

  delete(state, number) {
    pullOf(state, number).isDeleted = true;
  },

  rename({ repo }, fullName) {
    repo.formerNames.push(repo.fullName);
    [repo.owner, repo.name] = fullName.split("/");
  },

  fork({ repo }, fork) {
    for (const pull of repo.pulls.filter((it) => repo.fork && it.headRepo === repo.fork)) {
      pull.headRepo = null;
      pull.refresh();
    }
    repo.fork = fork && new Repository(fork.owner, repo.name, fork.path, repo);
  },

  resetCounts(state, isReset) {
    if (isReset) state.counts = newCounts();
  },
};

/** Applies each key of `commands`, and returns the violations and counts. */
export function control(state, commands) {
  for (const [key, value] of Object.entries(commands)) {
    if (SETTINGS.includes(key)) state[key] = value;
    else if (Object.hasOwn(COMMANDS, key)) COMMANDS[key](state, value);
    else throw new Violation(`unknown control key "${key}"`);
  }
  return { violations: state.violations, ...state.counts };
}
