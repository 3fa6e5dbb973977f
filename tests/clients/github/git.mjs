// Branches, merges and diffs of a bare repository, from real git.
import { spawnSync } from "node:child_process";

const CONTEXT_LINES = 3;

export class Git {
  #branches;
  #mergedTrees = new Map();

  constructor(path) {
    this.path = path;
  }

  /** Returns git's output, or null if git exits with `failureStatus`. Other failures throw. */
  #run(args, { failureStatus, author = "GitHub" } = {}) {
    const env = {
      PATH: process.env.PATH,
      GIT_CONFIG_NOSYSTEM: "1",
      GIT_AUTHOR_NAME: author,
      GIT_AUTHOR_EMAIL: `${author}@forge.invalid`,
      GIT_COMMITTER_NAME: "GitHub",
      GIT_COMMITTER_EMAIL: "noreply@forge.invalid",
    };
    const options = { env, encoding: "utf8", maxBuffer: Infinity };
    const result = spawnSync("git", ["--git-dir", this.path, ...args], options);
    if (result.status === 0) return result.stdout.trimEnd();
    if (result.status === failureStatus) return null;
    throw new Error(`git ${args.join(" ")} failed: ${result.error ?? result.stderr}`);
  }

  /** Drops the cached branch tips, so that the next lookup sees new pushes. */
  forgetBranches() {
    this.#branches = undefined;
  }

  tip(branch) {
    if (!this.#branches) {
      const format = "--format=%(refname:strip=2) %(objectname)";
      const lines = this.#run(["for-each-ref", format, "refs/heads"]).split("\n");
      this.#branches = new Map(lines.map((line) => line.split(" ")));
    }
    return this.#branches.get(branch);
  }

  defaultBranch() {
    return this.#run(["symbolic-ref", "--short", "HEAD"]);
  }

  /** Points `refs/pull/N/head` at a commit of the repository `source`. */
  setPullHead(number, source, sha) {
    const ref = `refs/pull/${number}/head`;
    if (source === this) this.#run(["update-ref", ref, sha]);
    else this.#run(["fetch", "--quiet", "--no-tags", source.path, `+${sha}:${ref}`]);
  }

  /** Returns the tree that merging two commits gives, or null on a conflict. */
  mergedTree(base, head) {
    const key = `${base} ${head}`;
    if (!this.#mergedTrees.has(key)) {
      const tree = this.#run(["merge-tree", "--write-tree", base, head], { failureStatus: 1 });
      this.#mergedTrees.set(key, tree);
    }
    return this.#mergedTrees.get(key);
  }

  isAncestor(commit, of) {
    return this.#run(["merge-base", "--is-ancestor", commit, of], { failureStatus: 1 }) !== null;
  }

  /** Commits a tree on a branch, whose tip must be the first parent. Returns the new commit. */
  commit({ branch, tree, parents, message, author }) {
    const parentArgs = parents.flatMap((parent) => ["-p", parent]);
    const sha = this.#run(["commit-tree", tree, ...parentArgs, "-m", message], { author });
    this.#run(["update-ref", `refs/heads/${branch}`, sha, parents[0]]);
    this.#branches?.set(branch, sha);
    return sha;
  }

  /** Returns the part of the diff that ends at a commented line, as GitHub's `diff_hunk` does. */
  diffHunk(base, head, { path, line, start_line, side }) {
    const diff = this.#run(["diff", "--unified=1000000", `${base}...${head}`, "--", path]);
    const lines = diff.split("\n");
    const firstLine = (start_line ?? line) - CONTEXT_LINES;
    const hunk = [];
    let [left, right, start] = [0, 0];
    for (const text of lines.slice(lines.findIndex((it) => it.startsWith("@@")) + 1)) {
      if (!/^[ +-]/.test(text)) continue;
      const before = { left, right };
      if (text[0] !== "+") left += 1;
      if (text[0] !== "-") right += 1;
      const current = side === "LEFT" ? left : right;
      if (current < firstLine) continue;
      start ??= before;
      hunk.push(text);
      if (current === line) {
        const range = (from, to) => `${to > from ? from + 1 : from},${to - from}`;
        const header = `@@ -${range(start.left, left)} +${range(start.right, right)} @@`;
        return [header, ...hunk].join("\n");
      }
    }
    // GitHub refuses a line outside the diff. Tests may comment on any line.
    return `@@ -${line},0 +${line},1 @@\n+line ${line} of ${path}`;
  }
}
