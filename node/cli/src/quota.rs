//! `nexus quota`: the total size limit for the files of all projects.

use bytesize::ByteSize;
use nexus_contract::http::{PATH_QUOTA, QuotaRequest, QuotaView};
use nexus_node_config::value;
use nexus_node_format::time::local_times;
use nexus_rt::boxed;

use crate::out::Out;
use crate::{Exit, Failure, LocalArgs};

const AFTER_HELP: &str = "\
Project files are the files that agents upload to shared projects. Every machine stores them.";

/// Arguments of `nexus quota`.
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct QuotaArgs {
    /// New total size limit for project files, such as 2GiB
    #[arg(value_parser = limit)]
    size: Option<ByteSize>,
    #[command(flatten)]
    local: LocalArgs,
    /// Print the result as JSON
    #[arg(long)]
    pub json: bool,
}

/// Parses the limit. A small number without a unit is refused as a likely mistake.
fn limit(text: &str) -> Result<ByteSize, String> {
    let size = value::size(text)?;
    let is_bare = text.trim().chars().all(|character| character.is_ascii_digit());
    if is_bare && (1..1 << 20).contains(&size.0) {
        return Err(format!("means {text} bytes: add a unit, as in {text}GiB, or {text}B"));
    }
    Ok(size)
}

/// Runs the command.
///
/// # Errors
/// If the node is unreachable or refuses the request.
#[boxed]
pub async fn run(args: QuotaArgs, out: &mut Out) -> Result<Exit, Failure> {
    let node = args.local.node()?;
    let view: QuotaView = match args.size {
        Some(ByteSize(bytes)) => node.put(PATH_QUOTA, &QuotaRequest { bytes }).await?,
        None => node.get(PATH_QUOTA).await?,
    };
    if out.is_json() {
        out.value(&view);
    } else {
        out.line(&text(&view));
    }
    Ok(Exit::Done)
}

fn text(view: &QuotaView) -> String {
    let shown = |bytes| ByteSize(bytes).display().iec();
    let mut text = format!("Project files: {} of {}", shown(view.used), shown(view.bytes));
    if view.coming > 0 {
        text.push_str(&format!(", {} being uploaded", shown(view.coming)));
    }
    if view.used > view.bytes {
        text.push_str(". New files are refused until space is free");
    }
    if view.stale == Some(true) {
        let as_of = local_times(view.as_of.as_deref().unwrap_or("an unknown time"));
        text.push_str(&format!(" (this machine's data as of {as_of})"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_quota_is_shown_in_words() {
        let view = QuotaView { bytes: 1 << 30, used: 3 << 20, coming: 0, stale: None, as_of: None };
        assert_eq!(text(&view), "Project files: 3.0 MiB of 1.0 GiB");
        let view = QuotaView {
            bytes: 1 << 20,
            coming: 2_048,
            stale: Some(true),
            as_of: Some("2026-12-01T10:00:00.000Z".into()),
            ..view
        };
        assert_eq!(
            text(&view),
            local_times(
                "Project files: 3.0 MiB of 1.0 MiB, 2.0 KiB being uploaded. New files are refused \
                 until space is free (this machine's data as of 2026-12-01T10:00:00.000Z)"
            )
        );
    }
}
