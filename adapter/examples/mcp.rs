//! Only the MCP server, `nexus mcp` without the rest of `nexus`, to try a client against.
//!
//! It looks for the node in `NEXUS_ROOT` (default: the working directory) or at `NEXUS_ENDPOINT`.

use nexus_adapter::EndpointSource;
use nexus_adapter::stdio::{Options, serve};
use nexus_contract::catalog::ToolSet;
use nexus_vendors::hooks::Environment;

#[expect(clippy::disallowed_methods, reason = "an example has no configuration")]
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let endpoint = EndpointSource {
        data: variable("NEXUS_ROOT").unwrap_or_else(|| ".".into()).into(),
        endpoint: variable("NEXUS_ENDPOINT"),
        token: variable("NEXUS_TOKEN"),
        remote: None,
    };
    let instance = variable("NEXUS_INSTANCE_ID");
    let around = Environment::default();
    serve(Options::for_this_process(endpoint, instance, ToolSet::All, around)?).await?;
    Ok(())
}
