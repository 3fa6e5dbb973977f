// The REST routes of a repository. A handler returns `{status, headers, body}`; 200 is the default.
import { ApiError, Violation, found } from "./errors.mjs";
import { PullRequest, isUser, nextId, now } from "./state.mjs";
import * as views from "./views.mjs";

const DEFAULT_PAGE_SIZE = 30;
const MAX_BODY_LENGTH = 65536;
const REVIEW_STATES = {
  APPROVE: "APPROVED",
  REQUEST_CHANGES: "CHANGES_REQUESTED",
  COMMENT: "COMMENTED",
};

const created = (body) => ({ status: 201, body });
const newItem = (author, fields) => ({ id: nextId(), createdAt: now(), author, ...fields });

function invalid(details) {
  const errors = [{ resource: "PullRequest", code: "custom", ...details }];
  return new ApiError(422, "Validation Failed", { errors });
}

function checkLength(body) {
  if (body?.length > MAX_BODY_LENGTH) {
    throw invalid({ message: `body is too long (maximum is ${MAX_BODY_LENGTH} characters)` });
  }
}

/** Returns one page of a list. With `key`, the list is wrapped in an object with its length. */
function page({ state, query, url }, items, view, key) {
  const size = Math.min(Number(query.per_page) || DEFAULT_PAGE_SIZE, state.pageSize);
  const number = Number(query.page) || 1;
  const last = Math.ceil(items.length / size);
  const targets = {
    ...(number > 1 && { prev: number - 1, first: 1 }),
    ...(number < last && { next: number + 1, last }),
  };
  const links = Object.entries(targets).map(([relation, target]) => {
    const link = new URL(url);
    link.searchParams.set("page", target);
    return `<${link}>; rel="${relation}"`;
  });
  const list = items.slice((number - 1) * size, number * size).map(view);
  return {
    headers: links.length > 0 ? { link: links.join(", ") } : {},
    body: key ? { total_count: items.length, [key]: list } : list,
  };
}

const pullOf = ({ repo, params }) => found(repo.pull(params.pull_number ?? params.issue_number));
const jobOf = (repo, id) => found(repo.jobs.find((job) => job.id === Number(id)));

function commitOf({ repo, params: { ref } }, missingStatus) {
  const sha = /^[0-9a-f]{40}$/.test(ref) ? ref : repo.git.tip(ref.replace(/^(refs\/)?heads\//, ""));
  if (!sha) throw new ApiError(missingStatus, `No commit found for SHA: ${ref}`);
  return sha;
}

function requireAccess(isAllowed) {
  if (!isAllowed) throw new ApiError(403, "Resource not accessible by personal access token");
}

function getRepository({ repo, login }) {
  const admin = repo.role(login) === "admin";
  const permissions = { admin, push: repo.canPush(login), pull: true };
  const parent = repo.parent ? views.repository(repo.parent) : undefined;
  return { body: { ...views.repository(repo), permissions, parent, source: parent } };
}

function getPermission({ repo, login, params: { username } }) {
  if (!repo.canPush(login)) {
    throw new ApiError(403, "Must have push access to view collaborator permission.");
  }
  if (!isUser(username)) throw new ApiError(404, `${username} is not a user`);
  const role = repo.role(username);
  return { body: { permission: role, role_name: role, user: views.user(username) } };
}

function getBranch({ repo, params: { branch } }) {
  const sha = found(repo.git.tip(branch));
  const contexts = repo.protection.required;
  const checks = contexts.map((context) => ({ context, app_id: null }));
  const protection = { required_status_checks: { contexts, checks } };
  return { body: { name: branch, commit: { sha }, protected: contexts.length > 0, protection } };
}

function listPulls(request) {
  const { state = "open", head, base, direction } = request.query;
  // GitHub ignores a `head` without an owner.
  const pulls = request.repo.allPulls().filter(
    (pull) =>
      [pull.state, "all"].includes(state) &&
      (!base || base === pull.base) &&
      (!head?.includes(":") || head === `${pull.headRepo?.owner}:${pull.head}`),
  );
  return page(request, direction === "asc" ? pulls : pulls.reverse(), views.pullSummary);
}

function checkNoneIsOpen(repo, headRepo, head) {
  const isSame = (pull) => pull.headRepo === headRepo && pull.head === head;
  if (repo.pulls.some((pull) => isSame(pull) && repo.pull(pull.number)?.state === "open")) {
    throw invalid({ message: `A pull request already exists for ${headRepo.owner}:${head}.` });
  }
}

function createPull({ state, repo, login, body }) {
  const [owner, head] = body.head.includes(":") ? body.head.split(":") : [repo.owner, body.head];
  const headRepo = state.repos.find((it) => it.owner === owner);
  if (!headRepo?.git.tip(head)) throw invalid({ field: "head", code: "invalid" });
  if (!repo.git.tip(body.base)) throw invalid({ field: "base", code: "invalid" });
  if (!body.title) throw invalid({ field: "title", code: "missing_field" });
  checkLength(body.body);
  checkNoneIsOpen(repo, headRepo, head);
  const pull = new PullRequest({
    repo,
    number: repo.pulls.length + 1,
    author: login,
    title: body.title,
    body: body.body || null,
    isDraft: body.draft ?? false,
    headRepo,
    head,
    base: body.base,
  });
  repo.pulls.push(pull);
  return created(views.pullDetails(pull));
}

function updatePull(request) {
  const { repo, login, body } = request;
  const pull = pullOf(request);
  requireAccess(login === pull.author || repo.canPush(login));
  checkLength(body.body);
  if (body.base && !repo.git.tip(body.base)) throw invalid({ field: "base", code: "invalid" });
  if (body.state === "open" && pull.state === "closed") {
    if (pull.mergeCommit || !pull.hasBranches()) {
      throw invalid({ field: "state", message: "state cannot be changed." });
    }
    checkNoneIsOpen(repo, pull.headRepo, pull.head);
  }
  for (const key of ["title", "body", "base"]) pull[key] = body[key] ?? pull[key];
  if (body.state && body.state !== pull.state) pull.setState(body.state);
  pull.touch();
  return { body: views.pullDetails(pull.refresh()) };
}

function mergePull(request) {
  const { repo, login, body } = request;
  const pull = pullOf(request);
  requireAccess(repo.canPush(login));
  if (body.merge_method === "rebase") throw new ApiError(405, "Rebase merges are not allowed.");
  if (pull.isDraft) throw new ApiError(405, "Pull Request is still a draft");
  if (body.sha && body.sha !== pull.headSha) {
    throw new ApiError(409, "Head branch was modified. Review and try the merge again.");
  }
  const tree = pull.state === "open" && pull.mergedTree();
  if (!tree) throw new ApiError(405, "Pull Request is not mergeable");
  if (["BEHIND", "BLOCKED"].includes(pull.mergeStateStatus())) {
    throw new ApiError(405, "Required status checks are expected.");
  }
  const isSquash = body.merge_method === "squash";
  const title = isSquash
    ? `${pull.title} (#${pull.number})`
    : `Merge pull request #${pull.number} from ${pull.headRepo.owner}/${pull.head}`;
  const sha = repo.git.commit({
    branch: pull.base,
    tree,
    parents: isSquash ? [pull.baseSha] : [pull.baseSha, pull.headSha],
    message: `${body.commit_title ?? title}\n\n${body.commit_message ?? ""}`.trim(),
    author: isSquash ? pull.author : login,
  });
  Object.assign(pull, { mergeCommit: sha, mergedBy: login }).setState("closed");
  return { body: { sha, merged: true, message: "Pull Request successfully merged" } };
}

/** Returns a handler that lists the items of a pull request. */
function listOfPull(select, view) {
  return (request) => {
    const pull = pullOf(request);
    const { since, direction } = request.query;
    const items = select(pull, request.login).filter(
      (item) => !since || Date.parse(item.createdAt) >= Date.parse(since),
    );
    return page(request, direction === "desc" ? items.reverse() : items, (it) => view(pull, it));
  };
}

function createComment(request) {
  const pull = pullOf(request);
  checkLength(request.body.body);
  const comment = newItem(request.login, { body: request.body.body });
  pull.comments.push(comment);
  pull.touch();
  return created(views.issueComment(pull, comment));
}

function addReview(pull, login, { state, body = "", sha = pull.headSha }, comments) {
  const review = newItem(login, { state, body, sha });
  pull.reviews.push(review);
  pull.reviewComments.push(...comments.map((fields) => newItem(login, { review, ...fields })));
  if (state !== "PENDING") pull.touch();
  return review;
}

function createReview(request) {
  const { repo, login } = request;
  const pull = pullOf(request);
  const { event, body, commit_id: sha = pull.headSha, comments = [] } = request.body;
  if (login === pull.author && ["APPROVE", "REQUEST_CHANGES"].includes(event)) {
    const action = event === "APPROVE" ? "approve" : "request changes on";
    const errors = [`Can not ${action} your own pull request`];
    throw new ApiError(422, "Unprocessable Entity", { errors });
  }
  const threads = comments.map(({ body, ...fields }) => {
    if (!fields.line) throw new Violation("this server needs `line` in each review comment");
    const location = { side: "RIGHT", ...fields };
    return { body, location, diffHunk: repo.git.diffHunk(pull.baseSha, sha, location) };
  });
  const state = REVIEW_STATES[event] ?? "PENDING";
  return { body: views.review(pull, addReview(pull, login, { state, body, sha }, threads)) };
}

function createReply(request) {
  const { login, params, body } = request;
  const pull = pullOf(request);
  const id = Number(params.comment_id);
  const target = found(pull.reviewCommentsFor(login).find((comment) => comment.id === id));
  checkLength(body.body);
  const reply = { body: body.body, replyTo: target.replyTo ?? target };
  addReview(pull, login, { state: "COMMENTED" }, [reply]);
  return created(views.reviewComment(pull, pull.reviewComments.at(-1)));
}

function createStatus({ repo, login, params, body }) {
  requireAccess(repo.canPush(login));
  const status = newItem(login, { context: "default", ...body, sha: params.sha });
  repo.statuses.push(status);
  return created({ ...views.status(status), creator: views.user(login) });
}

function getCombinedStatus(request) {
  const sha = commitOf(request, 404);
  const statuses = request.repo.statusesOf(sha);
  const has = (state) => statuses.some((status) => status.state === state);
  const isPending = statuses.length === 0 || has("pending");
  const state = has("failure") || has("error") ? "failure" : isPending ? "pending" : "success";
  const { headers, body } = page(request, statuses, views.status, "statuses");
  return { headers, body: { ...body, state, sha } };
}

function listCheckRuns(request) {
  const { state, repo, query } = request;
  requireAccess(state.canReadChecks);
  // `filter=latest` applies within a check suite, and each job has its own suite.
  const jobs = repo.jobsOf(commitOf(request, 422)).reverse();
  const named = jobs.filter((job) => job.name === (query.check_name ?? job.name));
  return page(request, named, (job) => views.checkRun(repo, job), "check_runs");
}

function listAnnotations(request) {
  requireAccess(request.state.canReadChecks);
  const job = jobOf(request.repo, request.params.check_run_id);
  return page(request, job.annotations, views.annotation);
}

function listRuns(request) {
  const { repo, query } = request;
  const sha = query.head_sha;
  const jobs = (sha ? repo.jobsOf(sha) : repo.jobs).toReversed();
  return page(request, jobs, (job) => views.workflowRun(repo, job), "workflow_runs");
}

function listJobs(request) {
  const { repo, params } = request;
  const job = found(repo.jobs.find((it) => it.runId === Number(params.run_id)));
  return page(request, [job], (it) => views.workflowJob(repo, it), "jobs");
}

function redirectToLog({ repo, params, url }) {
  const job = jobOf(repo, params.job_id);
  if (job.isLogExpired) throw new ApiError(410, "Gone");
  return { status: 302, headers: { location: `${url.origin}/logs/${job.id}` } };
}

const ROUTES = Object.entries({
  "GET /": getRepository,
  "GET /collaborators/{username}/permission": getPermission,
  "GET /branches/{branch}": getBranch,
  "GET /rules/branches/{branch}": ({ repo }) => ({ body: repo.rules }),
  "GET /pulls": listPulls,
  "POST /pulls": createPull,
  "GET /pulls/{pull_number}": (request) => ({ body: views.pullDetails(pullOf(request)) }),
  "PATCH /pulls/{pull_number}": updatePull,
  "PUT /pulls/{pull_number}/merge": mergePull,
  "GET /issues/{issue_number}": (request) => ({ body: views.issue(pullOf(request)) }),
  "GET /issues/{issue_number}/comments": listOfPull((pull) => pull.comments, views.issueComment),
  "POST /issues/{issue_number}/comments": createComment,
  "GET /pulls/{pull_number}/reviews": listOfPull(
    (pull, login) => pull.reviewsFor(login),
    views.review,
  ),
  "POST /pulls/{pull_number}/reviews": createReview,
  "GET /pulls/{pull_number}/comments": listOfPull(
    (pull, login) => pull.reviewCommentsFor(login),
    views.reviewComment,
  ),
  "POST /pulls/{pull_number}/comments/{comment_id}/replies": createReply,
  "POST /statuses/{sha}": createStatus,
  "GET /commits/{ref}/status": getCombinedStatus,
  "GET /commits/{ref}/check-runs": listCheckRuns,
  "GET /check-runs/{check_run_id}/annotations": listAnnotations,
  "GET /actions/runs": listRuns,
  "GET /actions/runs/{run_id}/jobs": listJobs,
  "GET /actions/jobs/{job_id}/logs": redirectToLog,
}).map(([name, handle]) => {
  // A branch name may contain slashes.
  const pattern = name.replace("{ref}", "(?<ref>.+)").replace(/\{(\w+)\}/g, "(?<$1>[^/]+)");
  return { name, template: name.split(" ")[1], pattern: new RegExp(`^${pattern}$`), handle };
});

export const isRouteName = (name) => ROUTES.some((route) => route.name === name);

/** Returns the route of a path below a repository, with the path's parameters. */
export function findRoute(method, path) {
  for (const route of ROUTES) {
    const match = route.pattern.exec(`${method} ${path || "/"}`);
    if (!match) continue;
    const params = Object.entries(match.groups ?? {}).map(([name, text]) => [
      name,
      decodeURIComponent(text),
    ]);
    return { ...route, params: Object.fromEntries(params) };
  }
  return undefined;
}
