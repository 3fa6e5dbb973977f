// The server's state: users, repositories, pull requests and checks.
import { Git } from "./git.mjs";

export const SITE = "https://forge.invalid";
const ROLES = new Map([["carla", "admin"], ["anna", "write"], ["eve", "read"]]);
const PASSING_STATES = ["SUCCESS", "NEUTRAL", "SKIPPED"];
const PENDING_STATES = ["PENDING", "IN_PROGRESS"];

// GitHub's ids no longer fit in 32 bits.
let lastId = 5_000_000_000;
const namedIds = new Map();

export const nextId = () => ++lastId;

/** Returns the same id for each use of a name. */
export function idOf(name) {
  if (!namedIds.has(name)) namedIds.set(name, nextId());
  return namedIds.get(name);
}

/** Returns the time in whole seconds, which is GitHub's resolution. */
export const now = () => new Date().toISOString().replace(/\.\d+/, "");
export const isBot = (login) => login.endsWith("[bot]");
export const isUser = (login) => ROLES.has(login) || isBot(login);
export const checkState = (job) => job.conclusion?.toUpperCase() ?? "IN_PROGRESS";

export class Repository {
  id = nextId();
  formerNames = [];
  pulls = [];
  statuses = [];
  jobs = [];
  fork = null;
  /** The rules of every branch: the names of required checks, and whether it must be up to date. */
  protection = { required: [], isStrict: false };
  /** The rules that rulesets add to every branch, in the form of the REST API. */
  rules = [];

  constructor(owner, name, path, parent = null) {
    Object.assign(this, { owner, name, parent, git: new Git(path) });
  }

  get fullName() {
    return `${this.owner}/${this.name}`;
  }

  get url() {
    return `${SITE}/${this.fullName}`;
  }

  role(login) {
    if (this.parent) return login === this.owner ? "admin" : "read";
    return login === this.fork?.owner ? "read" : (ROLES.get(login) ?? "none");
  }

  /** Bots have no role. Their app's installation gives them write access. */
  canPush(login) {
    return isBot(login) || ["admin", "write"].includes(this.role(login));
  }

  association(login) {
    if (login === this.owner) return "OWNER";
    if (login === this.fork?.owner) return "CONTRIBUTOR";
    return { admin: "MEMBER", write: "COLLABORATOR" }[this.role(login)] ?? "NONE";
  }

  pull(number) {
    const pull = this.pulls[number - 1];
    return pull && !pull.isDeleted ? pull.refresh() : undefined;
  }

  allPulls() {
    return this.pulls.filter((pull) => !pull.isDeleted).map((pull) => pull.refresh());
  }

  /** Returns the latest status of each context. */
  statusesOf(sha) {
    const statuses = this.statuses.filter((status) => status.sha === sha);
    return [...new Map(statuses.map((status) => [status.context, status])).values()];
  }

  jobsOf(sha) {
    return this.jobs.filter((job) => job.sha === sha);
  }

  /** Returns whether the latest result of each required check has passed. */
  hasRequiredChecks(sha) {
    const latest = new Map([
      ...this.jobsOf(sha).map((job) => [job.name, checkState(job)]),
      ...this.statusesOf(sha).map((status) => [status.context, status.state.toUpperCase()]),
    ]);
    const checks = this.rules.flatMap((rule) => rule.parameters?.required_status_checks ?? []);
    const required = [...this.protection.required, ...checks.map((check) => check.context)];
    return required.every((name) => PASSING_STATES.includes(latest.get(name)));
  }

  /** Returns the combined state of a commit's jobs and statuses, or null if it has none. */
  rollupState(sha) {
    const states = [
      ...this.jobsOf(sha).map(checkState),
      ...this.statusesOf(sha).map((status) => status.state.toUpperCase()),
    ];
    if (states.length === 0) return null;
    const others = states.filter((state) => !PASSING_STATES.includes(state));
    if (others.length === 0) return "SUCCESS";
    return others.every((state) => PENDING_STATES.includes(state)) ? "PENDING" : "FAILURE";
  }
}

export class PullRequest {
  id = nextId();
  state = "open";
  createdAt = now();
  updatedAt = this.createdAt;
  closedAt = null;
  mergeCommit = null;
  comments = [];
  reviews = [];
  reviewComments = [];
  overrides = {};

  /** Takes `repo`, `number`, `author`, `title`, `body`, `isDraft`, `headRepo`, `head`, `base`. */
  constructor(fields) {
    Object.assign(this, fields);
    this.refresh();
  }

  get url() {
    return `${this.repo.url}/pull/${this.number}`;
  }

  touch() {
    this.updatedAt = now();
  }

  setState(state) {
    this.state = state;
    this.closedAt = state === "closed" ? now() : null;
    this.touch();
  }

  hasBranches() {
    return Boolean(this.headRepo?.git.tip(this.head) && this.repo.git.tip(this.base));
  }

  /** Applies the pushes since the last request. Deleting a branch closes the pull request. */
  refresh() {
    if (this.state === "open" && !this.hasBranches()) this.setState("closed");
    if (this.state !== "open") return this;
    this.baseSha = this.repo.git.tip(this.base);
    const tip = this.headRepo.git.tip(this.head);
    if (tip !== this.headSha) {
      this.repo.git.setPullHead(this.number, this.headRepo.git, tip);
      this.headSha = tip;
      delete this.overrides.dequeued;
      this.touch();
    }
    return this;
  }

  mergedTree() {
    return this.repo.git.mergedTree(this.baseSha, this.headSha);
  }

  mergeStateStatus() {
    if (this.overrides.mergeStateStatus) return this.overrides.mergeStateStatus;
    if (this.state !== "open") return "UNKNOWN";
    if (!this.mergedTree()) return "DIRTY";
    const { git, protection } = this.repo;
    if (protection.isStrict && !git.isAncestor(this.baseSha, this.headSha)) return "BEHIND";
    if (!this.repo.hasRequiredChecks(this.headSha)) return "BLOCKED";
    return (this.repo.rollupState(this.headSha) ?? "SUCCESS") === "SUCCESS" ? "CLEAN" : "UNSTABLE";
  }

  mergeable() {
    return { UNKNOWN: "UNKNOWN", DIRTY: "CONFLICTING" }[this.mergeStateStatus()] ?? "MERGEABLE";
  }

  /** Combines the latest verdict of each reviewer who can push. */
  reviewDecision() {
    const decisive = ["CHANGES_REQUESTED", "APPROVED"];
    const reviews = this.reviews.filter(
      (review) => decisive.includes(review.state) && this.repo.canPush(review.author),
    );
    const latest = [...new Map(reviews.map((review) => [review.author, review.state])).values()];
    return decisive.find((state) => latest.includes(state)) ?? null;
  }

  reviewsFor(login) {
    return this.reviews.filter((review) => review.state !== "PENDING" || review.author === login);
  }

  reviewCommentsFor(login) {
    const reviews = new Set(this.reviewsFor(login));
    return this.reviewComments.filter((comment) => reviews.has(comment.review));
  }
}

export const newCounts = () => ({
  requests: {},
  restRequests: 0,
  graphqlPoints: 0,
  limitedRequests: 0,
  reads: {},
});

export function increment(counts, key) {
  counts[key] = (counts[key] ?? 0) + 1;
}

export class State {
  violations = [];
  counts = newCounts();
  isLoginExpired = false;
  canReadChecks = true;
  pageSize = 100;
  limitSeconds = null;
  limitedUntil = 0;
  refusals = [];

  constructor(origin) {
    this.repo = new Repository("acme", "shop", origin);
  }

  get repos() {
    return [this.repo, this.repo.fork].filter(Boolean);
  }

  /** Finds a repository by its current or a former name. */
  findRepo(fullName) {
    const name = fullName.toLowerCase();
    return this.repos.find((repo) =>
      [repo.fullName, ...repo.formerNames].some((it) => it.toLowerCase() === name),
    );
  }
}
