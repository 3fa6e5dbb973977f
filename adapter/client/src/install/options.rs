//! Command-line options that are generated from the vendor registry.

use std::path::PathBuf;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use nexus_contract::agents::AgentKind;
use nexus_vendors::VendorRef;

/// The word that selects every client.
pub(super) const ALL: &str = "all";

/// Parses the id of an agent whose vendor passes a filter.
pub fn agent_parser(filter: fn(VendorRef) -> bool) -> impl TypedValueParser<Value = AgentKind> {
    let ids = nexus_vendors::all().filter(|vendor| filter(*vendor)).map(|vendor| vendor.id());
    PossibleValuesParser::new(ids).try_map(|id| id.parse::<AgentKind>())
}

/// Accepts the id of any agent, or [`ALL`].
pub(super) fn agent_or_all() -> PossibleValuesParser {
    PossibleValuesParser::new(nexus_vendors::all().map(|vendor| vendor.id()).chain([ALL]))
}

/// The `--ID-dir` options, one for each agent whose configuration folder can be changed.
#[derive(Debug)]
pub(super) struct Folders(Vec<(VendorRef, PathBuf)>);

impl Folders {
    /// Returns the folders that the user named for an agent. An empty variable names none.
    pub(super) fn of(&self, vendor: VendorRef) -> Vec<&PathBuf> {
        let own = self.0.iter().filter(|(of, _)| *of == vendor).map(|(_, folder)| folder);
        own.filter(|folder| !folder.as_os_str().is_empty()).collect()
    }
}

/// Returns those agents, each with its variable, which also serves as the id of the option.
fn configurable() -> impl Iterator<Item = (VendorRef, &'static str)> {
    nexus_vendors::all().filter_map(|vendor| Some((vendor, vendor.info().home_variable?)))
}

impl clap::Args for Folders {
    fn augment_args(command: Command) -> Command {
        command.args(configurable().map(|(vendor, variable)| {
            let name = vendor.name();
            let home = vendor.info().home;
            // clap takes only static names; the command line is built once.
            let long: &str = format!("{}-dir", vendor.id()).leak();
            let help =
                format!("Use this configuration folder of {name} (repeatable) [default: ~/{home}]");
            let option = Arg::new(variable).long(long).value_name("DIR").env(variable).help(help);
            option.action(ArgAction::Append).value_parser(value_parser!(PathBuf))
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for Folders {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = configurable().flat_map(|(vendor, variable)| {
            let folders = matches.get_many::<PathBuf>(variable).into_iter().flatten();
            folders.map(move |folder| (vendor, folder.clone()))
        });
        Ok(Self(given.collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
