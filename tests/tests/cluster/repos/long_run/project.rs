//! The project and the tasks of the long run, and the files that they must produce.

use nexus_tests::random::Rng;
use nexus_tests::repos::Machine;

/// Fails if a task has left the file `broken`, or two tickets have the same number.
const CHECK: &str = "test ! -e broken && test -z \"$(sort tickets/* | uniq -d)\"\n";

/// The files before the first task.
pub(super) const FILES: [(&str, &str); 3] =
    [("check.sh", CHECK), ("list.txt", "start\n"), ("tickets/start", "0\n")];

/// The trouble that a task causes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// None: it writes only its own file.
    Plain,
    /// It needs the result of the previous task.
    Dependent,
    /// It appends to `list.txt`, so it conflicts with others of its kind.
    Conflicting,
    /// It takes the next ticket, so its merge with others of its kind fails the check.
    Competing,
    /// It fails the check until it is told so.
    Careless,
}

/// One task. Its script gives the same result from any checkpoint.
#[derive(Debug)]
pub(super) struct Plan {
    number: u64,
    kind: Kind,
    /// The number of its tool calls, each of which takes a second and adds a line to its file.
    steps: u64,
}

impl Plan {
    pub(super) fn random(number: u64, steps_max: u64, rng: &mut Rng) -> Self {
        let kind = match rng.below(8) {
            0 | 1 => Kind::Conflicting,
            2 | 3 => Kind::Competing,
            4 => Kind::Careless,
            5 if number > 0 => Kind::Dependent,
            _ => Kind::Plain,
        };
        Self { number, kind, steps: 1 + rng.below(steps_max) }
    }

    pub(super) fn title(&self) -> String {
        format!("Work {} ({:?})", self.number, self.kind)
    }

    pub(super) fn needs_previous(&self) -> bool {
        self.kind == Kind::Dependent
    }

    pub(super) fn script(&self) -> String {
        let Self { number, kind, steps } = *self;
        let trouble = match kind {
            Kind::Plain => String::new(),
            Kind::Dependent => format!("cp work/{} work/{number}.seen", number - 1),
            Kind::Conflicting => format!(
                r"sed -i '/^[<=>]\{{7\}}/d' list.txt
                  grep -qx {number} list.txt || echo {number} >> list.txt"
            ),
            Kind::Competing => {
                format!(
                    "touch tickets/{number}; echo $(($(ls tickets | wc -l) - 1)) > tickets/{number}"
                )
            }
            Kind::Careless => {
                "case $prompt in *'Check failed'*) rm -f broken ;; *) touch broken ;; esac"
                    .to_owned()
            }
        };
        format!(
            "mkdir -p work; touch work/{number}
             while [ $(wc -l < work/{number}) -lt {steps} ]; do
               tool sh -c 'echo step >> work/{number}; sleep 1'
             done
             {trouble}"
        )
    }

    /// Asserts that a clone has this task's work exactly once.
    pub(super) fn assert_done_in(&self, machine: &Machine) {
        let number = self.number;
        let title = self.title();
        let own = machine.read(&format!("work/{number}"));
        assert_eq!(own, Some("step\n".repeat(usize::try_from(self.steps).unwrap())), "{title}");
        match self.kind {
            Kind::Plain | Kind::Careless => {}
            Kind::Dependent => {
                let seen = machine.read(&format!("work/{number}.seen"));
                assert_eq!(seen, machine.read(&format!("work/{}", number - 1)), "{title}");
            }
            Kind::Conflicting => {
                let list = machine.read("list.txt").unwrap();
                let line = number.to_string();
                assert_eq!(list.lines().filter(|it| *it == line).count(), 1, "{title}: {list}");
            }
            Kind::Competing => {
                assert!(machine.read(&format!("tickets/{number}")).is_some(), "{title}");
            }
        }
    }
}
