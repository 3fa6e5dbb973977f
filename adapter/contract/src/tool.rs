//! The `Tool` trait, and the `ToolSpec` value that is derived from it.

use std::fmt;
use std::sync::LazyLock;

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use crate::error::ApiError;
use crate::validate::{self, Violation};
use crate::{catalog, schema};

/// The argument that says where a long result is continued.
pub const OFFSET: &str = "offset";

/// The `_meta` key that makes Claude Code load a tool from the start. Of other tools, its model
/// sees only the name until it searches for them.
const ALWAYS_LOAD: &str = "anthropic/alwaysLoad";

/// The four hints of MCP. They tell a client when to ask its user; they do not grant anything.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hints {
    /// The tool changes nothing.
    pub read_only: bool,
    /// The tool may replace or remove existing data. If false, it only adds.
    pub destructive: bool,
    /// Repeating the same call has no further effect.
    pub idempotent: bool,
    /// The tool reaches outside of the cluster. None of ours does.
    pub open_world: bool,
}

impl Hints {
    /// A tool that only reads.
    pub const READ_ONLY: Hints =
        Hints { read_only: true, destructive: false, idempotent: true, open_world: false };
    /// A tool that only adds.
    pub const ADDS: Hints =
        Hints { read_only: false, destructive: false, idempotent: false, open_world: false };
    /// A tool that only adds, and is idempotent.
    pub const ADDS_ONCE: Hints =
        Hints { read_only: false, destructive: false, idempotent: true, open_world: false };
    /// A tool that replaces or removes.
    pub const REPLACES: Hints =
        Hints { read_only: false, destructive: true, idempotent: false, open_world: false };
    /// A tool that replaces or removes, and is idempotent.
    pub const REPLACES_ONCE: Hints =
        Hints { read_only: false, destructive: true, idempotent: true, open_world: false };
}

/// One tool, as a type: everything about it that is known at compile time.
pub trait Tool {
    /// The stable name by which clients call it.
    const NAME: &'static str;
    /// The name that people see.
    const TITLE: &'static str;
    /// One or two sentences from which a model decides whether to call it.
    const DESCRIPTION: &'static str;
    /// The four hints.
    const HINTS: Hints;
    /// True if the result's schema is listed. A plain acknowledgement needs none, which keeps lists
    /// small.
    const PUBLISHES_OUTPUT: bool;
    /// The arguments.
    type Input: DeserializeOwned + Serialize + JsonSchema;
    /// The result.
    type Output: DeserializeOwned + Serialize + JsonSchema;

    /// Rewrites unlisted arguments of n2n-nexus into listed ones, before they are checked.
    ///
    /// # Errors
    /// If such an argument is invalid or contradicts another one.
    fn expand_aliases(arguments: &mut Map<String, Value>) -> Result<(), Violation> {
        let _ = arguments;
        Ok(())
    }

    /// Checks the rules that a schema cannot express, such as two arguments that exclude each
    /// other.
    ///
    /// # Errors
    /// The first rule that is broken.
    fn check(input: &Self::Input) -> Result<(), Violation> {
        let _ = input;
        Ok(())
    }
}

/// One tool, as a value: what the catalogue holds and clients see.
pub struct ToolSpec {
    /// The stable name.
    pub name: &'static str,
    /// The name that people see.
    pub title: &'static str,
    /// The description for models.
    pub description: &'static str,
    /// The four hints.
    pub hints: Hints,
    /// The schema against which arguments are checked. Its root is an object. Every tool that only
    /// reads also takes an `offset`, at which a long answer is continued.
    pub input_schema: Map<String, Value>,
    /// The schema against which results are checked. Its root is an object that allows more fields.
    /// It is made on first use, because calls do not need it, and all of them together would take
    /// most of a command's time.
    pub output_schema: LazyLock<Map<String, Value>>,
    /// True if the result's schema is listed.
    pub publishes_output: bool,
    /// See [`Tool::expand_aliases`].
    pub(crate) expand_aliases: fn(&mut Map<String, Value>) -> Result<(), Violation>,
    /// Checks arguments that match the schema by the tool's own rules.
    pub(crate) check_rules: fn(Value) -> Result<(), ApiError>,
}

impl ToolSpec {
    /// Returns the value for a tool's type.
    pub fn of<T: Tool>() -> ToolSpec {
        let mut input_schema = schema::input::<T::Input>();
        if T::HINTS.read_only {
            schema::add_offset(&mut input_schema);
        }
        ToolSpec {
            name: T::NAME,
            title: T::TITLE,
            description: T::DESCRIPTION,
            hints: T::HINTS,
            input_schema,
            output_schema: LazyLock::new(schema::output::<T::Output>),
            publishes_output: T::PUBLISHES_OUTPUT,
            expand_aliases: T::expand_aliases,
            check_rules: |arguments| validate::parse::<T>(arguments).map(drop),
        }
    }

    /// Returns the schema of the arguments as clients see it, without what only the checks need.
    pub fn listed_input(&self) -> Map<String, Value> {
        schema::listed_input(&self.input_schema)
    }

    /// Returns the full description of an argument, which the list of tools may shorten or omit.
    pub fn argument_description(&self, name: &str) -> Option<&str> {
        self.input_schema.get("properties")?.get(name)?.get("description")?.as_str()
    }

    /// Returns the schema of the result as clients see it: its top-level fields and their types. A
    /// mere acknowledgement has none.
    pub fn listed_output(&self) -> Option<Map<String, Value>> {
        self.publishes_output.then(|| schema::listed_output(&self.output_schema))
    }

    /// Returns whether a long result of the tool can be continued with [`OFFSET`].
    pub fn takes_offset(&self) -> bool {
        self.input_schema.get("properties").is_some_and(|fields| fields.get(OFFSET).is_some())
    }

    /// Returns the tool's `_meta` for particular clients, if any.
    pub fn listed_meta(&self) -> Option<Map<String, Value>> {
        let is_first = catalog::ALWAYS_LOADED.contains(&self.name);
        is_first.then(|| Map::from_iter([(ALWAYS_LOAD.to_owned(), true.into())]))
    }

    /// Returns the tool in the form in which MCP and `GET /api/tools` list it.
    pub fn listed(&self) -> Value {
        let mut listed = json!({
            "name": self.name,
            "title": self.title,
            "description": self.description,
            "inputSchema": self.listed_input(),
            "annotations": {
                "readOnlyHint": self.hints.read_only,
                "destructiveHint": self.hints.destructive,
                "idempotentHint": self.hints.idempotent,
                "openWorldHint": self.hints.open_world,
            },
        });
        let parts = [("outputSchema", self.listed_output()), ("_meta", self.listed_meta())];
        if let Some(fields) = listed.as_object_mut() {
            let parts =
                parts.into_iter().filter_map(|(name, part)| Some((name.into(), part?.into())));
            fields.extend(parts);
        }
        listed
    }
}

impl fmt::Debug for ToolSpec {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("ToolSpec").field("name", &self.name).finish_non_exhaustive()
    }
}
