//! The tables `env` and `services` of `.nexus.toml`.

use std::collections::BTreeMap;
use std::time::Duration;

use toml::de::DeValue;

use crate::containers::is_variable_name;
use crate::sandbox::{Readiness, Service};

const SERVICES_MAX: usize = 8;
const NAME_BYTES_MAX: usize = 40;
/// The default time in which a service has to get ready, and its limit.
const TIMEOUT: Duration = Duration::from_secs(60);
const TIMEOUT_MAX: Duration = Duration::from_secs(600);
/// The variables that the sandbox sets itself.
const RESERVED: [&str; 6] = ["HOME", "PATH", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "NEXUS_RUN"];
/// The keys that end up in a table if they are written below it.
const TOP_KEYS: [&str; 6] =
    ["branch", "setup", "check", "check_timeout", "caches", "serial_checks"];

pub(super) fn variables(value: &DeValue<'_>) -> Result<BTreeMap<String, String>, String> {
    let table = value.as_table().ok_or("env must be a table: write [env] above its variables")?;
    let mut all = BTreeMap::new();
    for (name, value) in table {
        let name: &str = name.get_ref();
        check_place(name, "env")?;
        if !is_variable_name(name) || RESERVED.contains(&name.to_uppercase().as_str()) {
            return Err(format!("env cannot set {name:?}: set it in the command that needs it"));
        }
        let text = value.get_ref().as_str().filter(|text| !text.contains('\0'));
        let text = text.ok_or(format!("env.{name} must be a string: put its value in quotes"))?;
        all.insert(name.to_owned(), text.replace("\r\n", "\n"));
    }
    Ok(all)
}

/// Returns the services in the order of the file.
pub(super) fn services(value: &DeValue<'_>) -> Result<Vec<Service>, String> {
    let why = "services must be tables: write [services.db] above its keys run and ready";
    let mut entries = Vec::from_iter(value.as_table().ok_or(why)?);
    if entries.len() > SERVICES_MAX {
        return Err(format!("there are more than {SERVICES_MAX} services: remove some"));
    }
    entries.sort_by_key(|(name, _)| name.span().start);
    entries.into_iter().map(|(name, value)| service(name.get_ref(), value.get_ref())).collect()
}

fn service(name: &str, value: &DeValue<'_>) -> Result<Service, String> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if !(1..=NAME_BYTES_MAX).contains(&name.len()) || !name.bytes().all(is_plain) {
        return Err(format!("invalid name {name:.50?} of a service: use letters, digits, - and _"));
    }
    let place = format!("services.{name}");
    let table = value.as_table().ok_or(format!("{place} must be a table with run and ready"))?;
    for key in table.keys().map(|key| &**key.get_ref()) {
        check_place(key, &place)?;
        if !["run", "ready", "timeout"].contains(&key) {
            return Err(format!("unknown key {key:?} in {place}: use run, ready or timeout"));
        }
    }
    let field = |key: &str| table.get(key).map(toml::Spanned::get_ref);
    let run = field("run").and_then(command);
    let ready = field("ready").and_then(|value| match value.as_integer() {
        Some(port) => u16::from_str_radix(port.as_str(), port.radix()).ok().map(Readiness::Port),
        None => command(value).map(Readiness::Command),
    });
    let timeout = field("timeout").map_or(Some(TIMEOUT), super::timeout);
    Ok(Service {
        name: name.to_owned(),
        run: run.ok_or(format!("{place} needs run, the command that starts it"))?,
        ready: ready.filter(|ready| *ready != Readiness::Port(0)).ok_or(format!(
            "{place} needs ready: its port, or a command that passes once it is ready"
        ))?,
        timeout: timeout
            .filter(|timeout| *timeout <= TIMEOUT_MAX)
            .ok_or(format!("{place}.timeout must be a duration of up to \"10m\""))?,
    })
}

fn command(value: &DeValue<'_>) -> Option<String> {
    let text = value.as_str()?.trim();
    (!text.is_empty() && !text.contains('\0')).then(|| text.replace("\r\n", "\n"))
}

/// Refuses a key such as `check` in a table, where it would leave tasks unchecked.
pub(super) fn check_place(key: &str, table: &str) -> Result<(), String> {
    if TOP_KEYS.contains(&key) {
        return Err(format!("{key} is inside [{table}]: move it above the first table"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::repos::ProjectFile;

    #[test]
    fn services_keep_the_order_of_the_file() {
        let text = "\u{feff}[env]\r\nURL = 'db'\r\n[services.web]\r\nrun = 'a'\r\nready = 80\r\n\
                    [services.db]\r\nrun = '''\r\nb\r\nc'''\r\nready = 'd'\r\ntimeout = '2m'";
        let found = ProjectFile::parse(text.as_bytes()).unwrap().additions;
        assert_eq!(found.variables, [("URL".into(), "db".into())].into());
        let [web, db] = found.services.try_into().unwrap();
        assert_eq!((&*web.name, web.ready, web.timeout), ("web", Readiness::Port(80), TIMEOUT));
        assert_eq!((&*db.run, db.ready), ("b\nc", Readiness::Command("d".into())));
    }

    #[test]
    fn mistakes_name_their_fix() {
        for (text, words) in [
            ("[env]\ncheck = 'make'", "move it above"),
            ("[env]\nPORT = 80", "in quotes"),
            ("[env]\nhttps_proxy = 'a'", "cannot set"),
            ("services = ['postgres']", "[services.db]"),
            ("[services.'../a']\nrun = 'a'\nready = 1", "invalid name"),
            ("[services.db]\nrun = 'a'", "needs ready"),
            ("[services.db]\nrun = 'a'\nready = 70000", "needs ready"),
            ("[services.db]\ncommand = 'a'", "use run, ready"),
            ("[services.db]\nrun = 'a'\nready = 1\ntimeout = '1h'", "up to"),
        ] {
            let error = ProjectFile::parse(text.as_bytes()).unwrap_err();
            assert!(error.contains(words), "{text}: {error}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn name_of_a_service_is_safe_in_a_path(name in "[a-b./ é_-]{0,5}") {
            let text = format!("[services.'{name}']\nrun = 'a'\nready = 1");
            let is_plain = !name.is_empty() && !name.contains(['.', '/', ' ', 'é']);
            prop_assert_eq!(ProjectFile::parse(text.as_bytes()).is_ok(), is_plain);
        }
    }
}
