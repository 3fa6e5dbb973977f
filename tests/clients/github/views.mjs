// The REST representation of the state. openapi.mjs adds the required fields that are left out.
import { SITE, idOf, isBot, isUser } from "./state.mjs";

export function user(login) {
  const type = isBot(login) ? "Bot" : isUser(login) ? "User" : "Organization";
  return { login, id: idOf(`user ${login}`), type };
}

export function repository(repo) {
  return {
    id: repo.id,
    name: repo.name,
    full_name: repo.fullName,
    owner: user(repo.owner),
    html_url: repo.url,
    clone_url: `${repo.url}.git`,
    default_branch: (repo.defaultBranch ??= repo.git.defaultBranch()),
    fork: Boolean(repo.parent),
  };
}

const apiUrl = (repo) => `${SITE}/api/v3/repos/${repo.fullName}`;

function authored(repo, { id, author }) {
  return { id, user: user(author), author_association: repo.association(author) };
}

function branch(repo, owner, ref, sha) {
  // GitHub sends null for a deleted fork, but its schema requires a repository.
  const fields = { label: `${owner}:${ref}`, ref, sha, user: user(owner) };
  return { ...fields, repo: repo ? repository(repo) : undefined };
}

function issueFields(pull) {
  return {
    ...authored(pull.repo, pull),
    number: pull.number,
    html_url: pull.url,
    state: pull.state,
    title: pull.title,
    body: pull.body,
    draft: pull.isDraft,
    created_at: pull.createdAt,
    updated_at: pull.updatedAt,
    closed_at: pull.closedAt,
  };
}

/** Returns a pull request as it appears in a list. */
export function pullSummary(pull) {
  const { repo, headRepo } = pull;
  return {
    ...issueFields(pull),
    url: `${apiUrl(repo)}/pulls/${pull.number}`,
    node_id: `PR_${pull.id}`,
    merged_at: pull.mergeCommit && pull.closedAt,
    merge_commit_sha: pull.mergeCommit,
    head: branch(headRepo, headRepo?.owner ?? pull.author, pull.head, pull.headSha),
    base: branch(repo, repo.owner, pull.base, pull.baseSha),
  };
}

export function pullDetails(pull) {
  return {
    ...pullSummary(pull),
    merged: Boolean(pull.mergeCommit),
    merged_by: pull.mergeCommit && user(pull.mergedBy),
    mergeable: { MERGEABLE: true, CONFLICTING: false }[pull.mergeable()] ?? null,
    mergeable_state: pull.mergeStateStatus().toLowerCase(),
    comments: pull.comments.length,
    review_comments: pull.reviewCommentsFor(null).length,
  };
}

export function issue(pull) {
  const { url, html_url, merged_at } = pullSummary(pull);
  const pull_request = { url, html_url, merged_at };
  return { ...issueFields(pull), comments: pull.comments.length, pull_request };
}

function commentFields(pull, comment, anchor) {
  return {
    ...authored(pull.repo, comment),
    body: comment.body,
    html_url: `${pull.url}#${anchor}${comment.id}`,
    created_at: comment.createdAt,
    updated_at: comment.createdAt,
  };
}

export const issueComment = (pull, comment) => commentFields(pull, comment, "issuecomment-");

export function review(pull, item) {
  return {
    ...authored(pull.repo, item),
    body: item.body,
    state: item.state,
    commit_id: item.sha,
    html_url: `${pull.url}#pullrequestreview-${item.id}`,
    submitted_at: item.state === "PENDING" ? undefined : item.createdAt,
  };
}

export function reviewComment(pull, comment) {
  const first = comment.replyTo ?? comment;
  const { path, line, start_line = null, side } = first.location;
  return {
    ...commentFields(pull, comment, "discussion_r"),
    in_reply_to_id: comment.replyTo?.id,
    pull_request_review_id: comment.review.id,
    commit_id: pull.headSha,
    original_commit_id: first.review.sha,
    diff_hunk: first.diffHunk,
    path,
    line,
    original_line: line,
    start_line,
    original_start_line: start_line,
    side,
    start_side: start_line && side,
  };
}

export function status({ id, state, context, description, target_url, createdAt }) {
  const times = { created_at: createdAt, updated_at: createdAt };
  return { id, state, context, description, target_url, ...times };
}

function progress(job) {
  const status = job.conclusion ? "completed" : "in_progress";
  return { head_sha: job.sha, status, conclusion: job.conclusion };
}

function jobFields(repo, job) {
  return {
    ...progress(job),
    id: job.id,
    name: job.name,
    html_url: `${repo.url}/actions/runs/${job.runId}/job/${job.id}`,
    started_at: job.createdAt,
    completed_at: job.conclusion && job.createdAt,
  };
}

export function checkRun(repo, job) {
  const fields = jobFields(repo, job);
  return {
    ...fields,
    details_url: fields.html_url,
    check_suite: { id: job.suiteId },
    app: { slug: "github-actions", name: "GitHub Actions", owner: user("github") },
    output: { title: null, summary: null, text: null, annotations_count: job.annotations.length },
  };
}

export function annotation(message) {
  return { path: ".github", start_line: 1, end_line: 1, annotation_level: "failure", message };
}

export function workflowRun(repo, job) {
  return {
    ...progress(job),
    id: job.runId,
    name: job.workflow,
    event: job.event,
    check_suite_id: job.suiteId,
    workflow_id: idOf(`workflow ${job.workflow}`),
    run_number: repo.jobs.indexOf(job) + 1,
    run_attempt: 1,
    html_url: `${repo.url}/actions/runs/${job.runId}`,
    created_at: job.createdAt,
    updated_at: job.createdAt,
  };
}

export function workflowJob(repo, job) {
  return {
    ...jobFields(repo, job),
    run_id: job.runId,
    workflow_name: job.workflow,
    created_at: job.createdAt,
    check_run_url: `${apiUrl(repo)}/check-runs/${job.id}`,
  };
}
