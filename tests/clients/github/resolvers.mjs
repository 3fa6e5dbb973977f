// The objects that GraphQL queries read. A function is a field's resolver.
import { checkState, increment } from "./state.mjs";

/** An error that GitHub would return, with a `type` such as NOT_FOUND. */
export class TypedError extends Error {
  constructor(type, message) {
    super(message);
    this.type = type;
  }
}

const forbidden = () =>
  new TypedError("FORBIDDEN", "Resource not accessible by personal access token");
const notFound = (subject) => new TypedError("NOT_FOUND", `Could not resolve to ${subject}.`);
const threadId = (comment) => `PRRT_${comment.id}`;

function connection(items, { first, last, after }, pageSize = Infinity) {
  let start = after ? Number(atob(after)) : 0;
  const end = Math.min(items.length, first ? start + Math.min(first, pageSize) : Infinity);
  if (last) start = Math.max(start, end - last);
  const endCursor = end > start ? btoa(String(end)) : null;
  return {
    totalCount: items.length,
    nodes: items.slice(start, end),
    pageInfo: { hasNextPage: end < items.length, hasPreviousPage: start > 0, endCursor },
  };
}

/** Counts each value of an enum. GitHub also lists the states whose count is zero. */
function countsByState(states, enumName) {
  return (_args, _request, { schema }) =>
    schema
      .getType(enumName)
      .getValues()
      .map(({ name }) => ({ state: name, count: states.filter((it) => it === name).length }));
}

function rollup({ repo, headSha }, { canReadChecks }) {
  if (!canReadChecks) throw forbidden();
  const state = repo.rollupState(headSha);
  if (!state) return null;
  const checks = repo.jobsOf(headSha).map(checkState);
  const statuses = repo.statusesOf(headSha).map((status) => status.state.toUpperCase());
  const contexts = {
    totalCount: checks.length + statuses.length,
    checkRunCount: checks.length,
    statusContextCount: statuses.length,
    checkRunCountsByState: countsByState(checks, "CheckRunState"),
    statusContextCountsByState: countsByState(statuses, "StatusState"),
  };
  return { state, contexts };
}

function lastCommit({ repo, headSha }) {
  const contexts = repo
    .statusesOf(headSha)
    .map(({ createdAt, state }) => ({ createdAt, state: state.toUpperCase() }));
  return { status: contexts.length > 0 ? { contexts } : null };
}

function thread(first, comments) {
  return {
    id: threadId(first),
    isResolved: Boolean(first.isResolved),
    comments(args) {
      const own = comments.filter((comment) => (comment.replyTo ?? comment) === first);
      return connection(own.map(({ id }) => ({ fullDatabaseId: String(id) })), args);
    },
  };
}

/** Returns the commit and merge queue events. The timeline has no other kinds of item. */
function timeline({ overrides: { dequeued } }, { itemTypes }) {
  const events = [["PULL_REQUEST_COMMIT", { __typename: "PullRequestCommit" }]];
  if (dequeued) {
    const removed = { __typename: "RemovedFromMergeQueueEvent", reason: dequeued };
    events.push(["ADDED_TO_MERGE_QUEUE_EVENT", { __typename: "AddedToMergeQueueEvent" }]);
    events.push(["REMOVED_FROM_MERGE_QUEUE_EVENT", removed]);
  }
  return events.filter(([type]) => itemTypes?.includes(type) ?? true).map(([, event]) => event);
}

function pullRequest(pull, { state, login }) {
  const [reviews, comments] = [pull.reviewsFor(login), pull.reviewCommentsFor(login)];
  const summaries = reviews.filter((review) => review.body);
  return {
    id: `PR_${pull.id}`,
    number: pull.number,
    url: pull.url,
    state: pull.mergeCommit ? "MERGED" : pull.state.toUpperCase(),
    isDraft: pull.isDraft,
    updatedAt: pull.updatedAt,
    headRefName: pull.head,
    headRefOid: pull.headSha,
    baseRefName: pull.base,
    baseRefOid: pull.baseSha,
    mergeCommit: pull.mergeCommit && { oid: pull.mergeCommit },
    mergeable: () => pull.mergeable(),
    mergeStateStatus: () => pull.mergeStateStatus(),
    reviewDecision: () => pull.reviewDecision(),
    isInMergeQueue: false,
    totalCommentsCount: pull.comments.length + comments.length + summaries.length,
    comments: { totalCount: pull.comments.length },
    reviews: { totalCount: reviews.length },
    statusCheckRollup: () => rollup(pull, state),
    commits: (args) => connection([{ commit: lastCommit(pull) }], args),
    reviewThreads(args) {
      const threads = comments.filter((it) => !it.replyTo).map((it) => thread(it, comments));
      return connection(threads, args, state.pageSize);
    },
    timelineItems: (args) => connection(timeline(pull, args), args),
  };
}

export const ROOT = {
  repository({ owner, name }, request) {
    const repo = request.state.findRepo(`${owner}/${name}`);
    if (!repo) throw notFound(`a Repository with the name '${owner}/${name}'`);
    return {
      nameWithOwner: repo.fullName,
      url: repo.url,
      pullRequest({ number }) {
        increment(request.counts.reads, number);
        const pull = repo.pull(number);
        if (!pull) throw notFound(`a PullRequest with the number of ${number}`);
        return pullRequest(pull, request);
      },
    };
  },

  resolveReviewThread({ input }, { state, login }) {
    for (const pull of state.repos.flatMap((repo) => repo.pulls)) {
      const comments = pull.isDeleted ? [] : pull.reviewCommentsFor(login);
      const first = comments.find((it) => !it.replyTo && threadId(it) === input.threadId);
      if (!first) continue;
      if (login !== pull.author && !pull.repo.canPush(login)) throw forbidden();
      first.isResolved = true;
      return { clientMutationId: input.clientMutationId, thread: thread(first, comments) };
    }
    throw notFound(`a node with the global id of '${input.threadId}'`);
  },
};
