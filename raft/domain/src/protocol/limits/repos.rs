//! The bounds of repositories and their merge queues. They decide what `apply` does, so a change
//! needs a new state version.

/// Repositories of the cluster, including those of offers. All are read at once, and the removal
/// of a member may change each.
pub const REPOS_MAX: usize = 200;
/// Bytes of a branch's name. Git stores a ref as a file, whose name has at most 255.
pub const BRANCH_BYTES_MAX: usize = 200;
/// Characters of a setup or check command. A longer one belongs in a script.
pub const COMMAND_CHARS_MAX: usize = 2_000;
/// The longest timeout of a check: a day, like the longest assignment.
pub const CHECK_SECONDS_MAX: u32 = 24 * 60 * 60;
/// Bytes of the name of a container's image, including its registry and digest.
pub const IMAGE_BYTES_MAX: usize = 400;
/// The lowest limit of processor time that engines accept.
pub const MILLICORES_MIN: u32 = 10;
/// The lowest limit of memory with which a container starts.
pub const MEMORY_MIB_MIN: u32 = 16;
/// The lowest limit of processes with which a container starts.
pub const PROCESSES_MIN: u32 = 16;
/// Other agents of one offer, and pauses of one machine.
pub const AGENTS_MAX: usize = 32;
/// Tasks in one merge queue, which is part of its repository's row.
pub const QUEUE_MAX: usize = 1_000;
/// Notes on a workspace, and warnings of a submission, in one entry. A long text keeps the rest.
pub const NOTES_MAX: usize = 10;
/// Characters of a warning or a refused host in a submission, which has to fit an entry.
pub const REMARK_CHARS_MAX: usize = 300;
/// Rescued branches of one task, which are part of its row.
pub const RESCUED_MAX: usize = 32;
/// Consecutive failed checks that go back to the agent. The next one goes to a person.
pub const CHECK_FAILURES_MAX: u32 = 3;
/// Returns from the merge queue to the task's owner. The next one goes to a person.
pub const QUEUE_RETURNS_MAX: u32 = 5;
/// The maximum time without a report from a merger. The task's own lease measures its agent.
pub const MERGE_LEASE_TICKS: u64 = 5 * super::team::MINUTE_TICKS;
/// Mergers of one task that are replaced after their lease ended. Then a person is asked.
pub const MERGE_TIMEOUTS_MAX: u32 = 2;
/// Bytes of an encoded submission, so that it fits an entry. A longer one loses its diff.
pub const SUBMISSION_BYTES_MAX: usize = super::ENTRY_BYTES_MAX - 2_048;
/// Tasks that are checked and landed together.
pub const BATCH_MAX: usize = 16;
/// Pending pushes of one target, which are part of its repository's row.
pub const PUSHES_MAX: usize = 4;
/// Different tasks in those pushes. One entry may finish them all.
pub const PUSHED_TASKS_MAX: usize = 24;
/// Target branches of a repository besides its own, which are part of its row.
pub const BRANCHES_MAX: usize = 100;
/// Held or dependent tasks that one entry releases; the next entry continues.
pub const RELEASED_MAX: usize = 5;
/// Patterns of a repository's caches.
pub const CACHES_MAX: usize = 100;
/// Characters of such a pattern.
pub const CACHE_CHARS_MAX: usize = 1_000;
/// Characters of a commit message, which has to fit an entry with its submission.
pub const MESSAGE_CHARS_MAX: usize = 4_000;
/// Bytes of a change's id: a hash of up to 512 bits.
pub const CHANGE_ID_BYTES_MAX: usize = 128;
/// Rounds of feedback on a pull request that go to the agent. The next one goes to a person.
pub const FEEDBACK_ROUNDS_MAX: u32 = 3;
/// Turns of one pull request that publish nothing, and use no round. Further ones do.
pub const IDLE_TURNS_MAX: u32 = 10;
/// Approved answers that wait to be posted on one pull request.
pub const UNPOSTED_MAX: usize = 16;
/// Names in a pull request's status of those whose comments the agent does not get.
pub const WITHHELD_NAMES_MAX: usize = 3;
/// Names in a pull request's status of the checks for which it waits.
pub const AWAITED_NAMES_MAX: usize = 3;
/// Tasks that one command moves to a renamed branch.
pub const RENAMED_TASKS_MAX: usize = 8;
/// Keys of feedback that a task's row keeps. The oldest are dropped.
pub const FEEDBACK_KEYS_MAX: usize = 500;
/// Bytes of such a key.
pub const FEEDBACK_KEY_BYTES_MAX: usize = 100;
/// The maximum number of approvers that a repository lists.
pub const APPROVERS_MAX: usize = 32;
/// Characters of the address of a repository's origin.
pub const ORIGIN_CHARS_MAX: usize = 500;
/// Addresses under which machines reach one origin.
pub const ORIGIN_ADDRESSES_MAX: usize = 16;
