//! Golden scripts of the membership planner: given what is known, which step comes next?
//!
//! A script describes a cluster with `cluster` and `member`, and asks `plan` or `settle`. With
//! `UPDATE_GOLDENFILES=1`, the answers are written.

use std::collections::BTreeSet;
use std::error::Error;
use std::path::Path;

use goldenscript::{Command, Context, Runner};
use nexus_domain::NodeId;
use nexus_domain::cluster::Availability;
use nexus_raft::Role;
use nexus_raft::planner::forecast::writes_without;
use nexus_raft::planner::plan::{Member, Step, View, plan, successors};

test_each_file::test_each_path! { in "./raft/tests/scripts/plan" => run }

fn run(path: &Path) {
    // The macro's path is in the checkout that built this binary, which may be another one.
    let package = std::env::var_os("CARGO_MANIFEST_DIR").unwrap();
    let path = Path::new(&package).join("tests/scripts/plan").join(path.file_name().unwrap());
    goldenscript::run(&mut Scene::default(), path).unwrap();
}

#[derive(Default)]
struct Scene {
    view: View,
}

/// A command of a script.
enum Say {
    /// `cluster leader=1 voters=1,2,3 [learners=4] [joint=1,2] [keep|prefer]`: what Raft knows,
    /// and the settings say.
    Cluster {
        leader: NodeId,
        voters: Vec<BTreeSet<NodeId>>,
        learners: BTreeSet<NodeId>,
        availability: Availability,
    },
    /// `member ID [role=voter|learner] [host=NAME] [away] [steady] [voted] [asleep] [down]
    /// [portable]`: what the state records.
    Member(Member),
    /// `traveller ID`: the member on a trip.
    Traveller(NodeId),
    /// `always-on ID`: the member that a person has chosen.
    AlwaysOn(NodeId),
    /// `leaves ID`: who could take the only vote from this member, and whether writes continue.
    Leaves(NodeId),
    /// `plan`: one step, not taken.
    Plan,
    /// `settle`: steps, taken until none is due.
    Settle,
}

impl TryFrom<&Command> for Say {
    type Error = Box<dyn Error>;

    fn try_from(command: &Command) -> Result<Self, Self::Error> {
        let mut args = command.consume_args();
        let say = match command.name.as_str() {
            "cluster" => {
                let leader = args.take_key("leader").ok_or("leader is missing")?.parse()?;
                let mut voters = vec![ids(args.take_key("voters").ok_or("voters is missing")?)?];
                if let Some(joint) = args.take_key("joint") {
                    voters.push(ids(joint)?);
                }
                let learners = args.take_key("learners").map_or(Ok(BTreeSet::new()), ids)?;
                let availability = match args.next_pos() {
                    None => Availability::Late,
                    Some("prefer") => Availability::Prefer,
                    Some("keep") => Availability::Keep,
                    Some(other) => return Err(format!("no such word: {other}").into()),
                };
                Self::Cluster { leader, voters, learners, availability }
            }
            "member" => {
                let id: NodeId = args.next_pos().ok_or("id is missing")?.parse()?;
                let role = match args.take_key("role") {
                    Some("voter") => Role::Voter,
                    Some("learner") => Role::Learner,
                    None => Role::Auto,
                    Some(other) => return Err(format!("no such role: {other}").into()),
                };
                let host = args.take_key("host").map_or(format!("host-{id}"), ToOwned::to_owned);
                let mut member = Member {
                    id,
                    role,
                    host,
                    caught_up: true,
                    steady: false,
                    has_voted: false,
                    asleep: false,
                    down: false,
                    portable: false,
                };
                while let Some(word) = args.next_pos() {
                    match word {
                        "away" => member.caught_up = false,
                        "steady" => member.steady = true,
                        "voted" => member.has_voted = true,
                        "down" => member.down = true,
                        "asleep" => member.asleep = true,
                        "portable" => member.portable = true,
                        other => return Err(format!("no such word: {other}").into()),
                    }
                }
                Self::Member(member)
            }
            "traveller" => Self::Traveller(args.next_pos().ok_or("id is missing")?.parse()?),
            "always-on" => Self::AlwaysOn(args.next_pos().ok_or("id is missing")?.parse()?),
            "leaves" => Self::Leaves(args.next_pos().ok_or("id is missing")?.parse()?),
            "plan" => Self::Plan,
            "settle" => Self::Settle,
            other => return Err(format!("no such command: {other}").into()),
        };
        args.reject_next()?;
        Ok(say)
    }
}

impl Runner for Scene {
    type Command = Say;

    fn run(&mut self, say: &Say, _context: &Context) -> Result<String, Box<dyn Error>> {
        match say {
            Say::Traveller(id) => self.view.traveller = Some(*id),
            Say::AlwaysOn(id) => self.view.chosen = Some(*id),
            Say::Leaves(id) => return Ok(self.leaves(*id)),
            Say::Cluster { leader, voters, learners, availability } => {
                self.view.availability = *availability;
                self.view.leader = *leader;
                self.view.voters = voters.clone();
                self.view.learners = learners.clone();
            }
            Say::Member(member) => {
                self.view.members.retain(|known| known.id != member.id);
                self.view.members.push(member.clone());
                self.view.members.sort_by_key(|member| member.id);
            }
            Say::Plan => return Ok(format!("{}\n", show(plan(&self.view).as_ref()))),
            Say::Settle => return Ok(self.settle()),
        }
        Ok(String::new())
    }
}

impl Scene {
    fn leaves(&self, id: NodeId) -> String {
        let to: Vec<String> = successors(&self.view, id).iter().map(ToString::to_string).collect();
        let to = if to.is_empty() { "nobody".to_owned() } else { to.join(" or ") };
        let writes = writes_without(&self.view, id);
        format!("{id} gives the only vote to {to}; {writes:?}\n")
    }

    /// Takes the planner's steps until none is due, at most ten.
    fn settle(&mut self) -> String {
        let mut output = String::new();
        for _ in 0..10 {
            let step = plan(&self.view);
            output.push_str(&show(step.as_ref()));
            output.push('\n');
            let Some(step) = step else { return output };
            self.take(step);
        }
        output.push_str("does not settle\n");
        output
    }

    fn take(&mut self, step: Step) {
        let old: BTreeSet<NodeId> = self.view.voters.iter().flatten().copied().collect();
        match step {
            Step::Finish(voters) | Step::SetVoters(voters) => {
                self.view.learners.extend(old.difference(&voters));
                self.view.learners.retain(|id| !voters.contains(id));
                self.view.voters = vec![voters];
            }
            Step::AddLearner(id) => {
                self.view.learners.insert(id);
            }
            Step::RemoveLearner(id) => {
                self.view.learners.remove(&id);
            }
            Step::HandOver(to) => self.view.leader = to,
        }
    }
}

fn ids(text: &str) -> Result<BTreeSet<NodeId>, Box<dyn Error>> {
    text.split(',').map(|id| id.parse().map_err(Into::into)).collect()
}

fn show(step: Option<&Step>) -> String {
    let set = |ids: &BTreeSet<NodeId>| {
        let ids: Vec<String> = ids.iter().map(ToString::to_string).collect();
        ids.join(",")
    };
    match step {
        None => "nothing is due".to_owned(),
        Some(Step::Finish(voters)) => format!("finish the change to voters {}", set(voters)),
        Some(Step::AddLearner(id)) => format!("replicate to {id}"),
        Some(Step::SetVoters(voters)) => format!("voters {}", set(voters)),
        Some(Step::RemoveLearner(id)) => format!("stop replicating to {id}"),
        Some(Step::HandOver(to)) => format!("hand leadership to {to}"),
    }
}
