//! The flags of `nexus repo add` about containers.

use clap::builder::{PossibleValuesParser, TypedValueParser};
use nexus_contract::repos::{ContainerRequest, NetworkAccess};
use nexus_node_config::value;

#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = "Container")]
pub(super) struct ContainerArgs {
    /// Run agents, setup, commit hooks and checks in this image
    #[arg(long, conflicts_with_all = ["devcontainer", "no_container"])]
    image: Option<String>,
    /// Run them in the image that devcontainer.json on the target branch describes
    #[arg(long, conflicts_with = "no_container")]
    devcontainer: bool,
    /// Run them on the host. Every worker has to confirm this, and to repeat --full
    #[arg(long)]
    no_container: bool,
    /// Limit each container to this many processors; 0 for no limit
    #[arg(long, value_name = "N", value_parser = value::millicores)]
    cpus: Option<u32>,
    /// Limit its memory, such as 4GiB; 0 for no limit
    #[arg(long, value_name = "SIZE", value_parser = mebibytes)]
    memory: Option<u32>,
    /// Limit its processes and threads [default: 4096]
    #[arg(long, value_name = "N")]
    processes: Option<u32>,
    /// Give a network to all containers, only to that of the agent, or to none [default: all]
    #[arg(long, value_name = "WHO", value_parser = network_parser())]
    network: Option<NetworkAccess>,
    /// Pass this agent's login to its containers on this machine (repeatable); "" for none
    #[arg(long, value_name = "AGENT", value_delimiter = ',')]
    pass_login: Vec<String>,
    /// Pass this secret or node variable to agents, setup and check (repeatable); "" for none
    #[arg(long, value_name = "NAME")]
    pass_env: Vec<String>,
    /// Let this machine build the image of any devcontainer.json; --allow-builds=false undoes
    /// this
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true", hide_possible_values = true)]
    allow_builds: Option<bool>,
}

impl ContainerArgs {
    /// Returns the request; `None` without any of these flags.
    pub(super) fn request(self) -> Option<ContainerRequest> {
        let names = |given: Vec<String>| {
            (!given.is_empty()).then(|| given.into_iter().filter(|name| !name.is_empty()).collect())
        };
        let request = ContainerRequest {
            image: self.image,
            devcontainer: self.devcontainer,
            remove: self.no_container,
            millicores: self.cpus,
            memory_mib: self.memory,
            processes: self.processes,
            network: self.network,
            logins: names(self.pass_login),
            variables: names(self.pass_env),
            builds: self.allow_builds,
        };
        (request != ContainerRequest::default()).then_some(request)
    }
}

fn mebibytes(text: &str) -> Result<u32, String> {
    Ok(value::size(text)?.as_u64().div_ceil(1 << 20).try_into().unwrap_or(u32::MAX))
}

fn network_parser() -> impl TypedValueParser<Value = NetworkAccess> {
    PossibleValuesParser::new(NetworkAccess::ALL.map(NetworkAccess::id))
        .map(|id| NetworkAccess::ALL.into_iter().find(|it| it.id() == id).unwrap_or_default())
}
