//! Tests of settings, flags and the data folder.

use std::path::Path;

use super::*;
use crate::folder::replace_file;

fn folder(settings: &str) -> (tempfile::TempDir, Folder) {
    let temp = tempfile::tempdir().unwrap();
    let folder = Folder::find(Some(temp.path())).unwrap();
    std::fs::write(folder.settings(), settings).unwrap();
    (temp, folder)
}

fn load_error(settings: &str) -> String {
    let (_temp, folder) = folder(settings);
    nexus_rt::error_chain(&Config::load(folder, Flags::default()).unwrap_err())
}

#[test]
fn default_config_binds_loopback() {
    let temp = tempfile::tempdir().unwrap();
    let folder = Folder::find(Some(&temp.path().join("new"))).unwrap();
    let config = Config::load(folder, Flags::default()).unwrap();
    assert_eq!((config.http, config.cluster_bind), (HTTP_DEFAULT, ClusterBind::Loopback));
    assert!(config.cluster_bind.bind().ip().is_loopback() && !config.cluster_bind.is_open());
    assert_eq!((config.rate_limit, config.rate_burst, config.mdns), (20, 60, true));
    assert_eq!((config.stance_reminder_minutes, config.max_auto_turns), (10, None));
    assert_eq!(config.local_trust, LocalTrust::Token);
    assert!(!config.name.is_empty() && !config.name_given && !config.host.is_empty());
    assert!(!temp.path().join("new").exists(), "reading makes nothing");
}

#[test]
fn every_setting_is_read_and_flags_win() {
    let text = r#"{"http": "127.0.0.1:1", "cluster": "10.0.0.1:2", "name": "desk", "hostId": "h",
        "advertise": ["10.0.0.1", "10.0.0.2:9"], "allowedHosts": ["desk.lan"],
        "localTrust": "open", "lan": true, "clusterId": "c", "mdns": false, "timing": "wifi",
        "rateLimit": 0, "rateBurst": 5, "stanceReminderMinutes": 43200, "maxAutoTurns": 7,
        "tools": "core", "availability": "keep",
        "seeds": ["10.0.0.3"]}"#;
    let (_temp, folder) = folder(text);
    let config = Config::load(folder.clone(), Flags::default()).unwrap();
    assert_eq!(config.http.to_string(), "127.0.0.1:1");
    assert_eq!(config.cluster_bind, ClusterBind::Explicit("10.0.0.1:2".parse().unwrap()));
    assert_eq!((config.name.as_str(), config.host.as_str()), ("desk", "h"));
    assert_eq!(config.advertise.len(), 2);
    assert_eq!(config.allowed_hosts, ["desk.lan"]);
    assert!(config.name_given);
    assert_eq!(config.local_trust, LocalTrust::Open);
    assert_eq!(config.expected.as_deref(), Some("c"));
    assert_eq!((config.mdns, config.timing), (false, Some(Timing::Wifi)));
    assert_eq!((config.rate_limit, config.rate_burst, config.seeds.len()), (0, 5, 1));
    assert_eq!((config.stance_reminder_minutes, config.max_auto_turns), (43_200, Some(7)));
    assert_eq!(config.warnings, [""; 0]);
    assert_eq!((config.tools, config.availability), (ToolSet::Core, Availability::Keep));
    assert_eq!(config.seeds[0].field, "seeds[0] of the settings");
    let flags = Flags {
        name: Some("other".to_owned()),
        http: Some("127.0.0.1:0".parse().unwrap()),
        cluster: Some("127.0.0.1:0".parse().unwrap()),
        ..Flags::default()
    };
    let config = Config::load(folder, flags).unwrap();
    assert_eq!((config.name.as_str(), config.http.port()), ("other", 0));
    assert_eq!(config.cluster_bind, ClusterBind::Explicit("127.0.0.1:0".parse().unwrap()));
    assert!(!config.cluster_bind.is_open(), "loopback is not reachable from the LAN");
}

#[test]
fn n2n_nexus_settings_are_imported() {
    for (settings, http, ignored) in [
        (r#"{"host": "0.0.0.0", "port": 7000}"#, "0.0.0.0:7000", ""),
        (r#"{"host": "localhost"}"#, "127.0.0.1:5688", ""),
        (r#"{"host": "::1", "discoveryPort": 5688}"#, "[::1]:5688", "discoveryPort"),
        ("\u{feff}{\"port\": 7000,\r\n\"maxAutoTurns\": 3}\r\n", "127.0.0.1:7000", ""),
        (r#"{"http": "127.0.0.1:1", "port": 2, "host": null}"#, "127.0.0.1:1", "port"),
        (r#"{"http": "[::1]:1", "port": 2, "discoveryPort": 3}"#, "[::1]:1", "discoveryPort, port"),
    ] {
        let (_temp, folder) = folder(settings);
        let config = Config::load(folder, Flags::default()).unwrap();
        assert_eq!(config.http.to_string(), http, "{settings}");
        let named =
            config.warnings.iter().filter(|text| text.contains(&format!(": {ignored} of n2n")));
        assert_eq!(named.count(), config.warnings.len(), "{:?}", config.warnings);
        assert_eq!(config.warnings.len(), usize::from(!ignored.is_empty()), "{settings}");
    }
}

#[test]
fn n2n_nexus_database_causes_a_warning() {
    let (temp, folder) = folder("{}");
    std::fs::write(temp.path().join("nexus.db"), "").unwrap();
    let config = Config::load(folder, Flags::default()).unwrap();
    let [warning] = config.warnings.as_slice() else { panic!("{:?}", config.warnings) };
    for word in ["nexus.db", "n2n-nexus", "sync_project_assets", "sync_global_doc"] {
        assert!(warning.contains(word), "{warning}");
    }
}

#[test]
fn an_opened_lan_stays_open() {
    let (_temp, folder) = folder(r#"{"lan": true}"#);
    let config = Config::load(folder, Flags::default()).unwrap();
    assert_eq!(config.cluster_bind, ClusterBind::Lan);
    assert!(config.cluster_bind.bind().ip().is_unspecified());
    assert_eq!(config.cluster_bind.bind().port(), CLUSTER_PORT);
}

#[test]
fn invalid_setting_error_names_valid_values() {
    for (settings, expected) in [
        (r#"{"htp": "127.0.0.1:1"}"#, "did you mean \"http\"?"),
        (r#"{"rate_limit": 1}"#, "did you mean \"rateLimit\"?"),
        (r#"{"zzz": 1}"#, "the settings are http, cluster,"),
        (
            r#"{"port": 5688, "zzz": 1, "htp": 2}"#,
            "\"htp\" is not a setting: did you mean \"http\"?; \"zzz\"",
        ),
        (r#"{"port": 65536}"#, "port is 65536: give 0 to 65535, or use http instead, as in"),
        (r#"{"host": "desk"}"#, "host is \"desk\": give an IP address, or use http instead, as in"),
        (r#"{"maxAutoTurns": -1}"#, "maxAutoTurns is -1: give a whole number from 0 (no limit)"),
        (r#"{"http": "localhost"}"#, "http is \"localhost\": give \"ADDRESS:PORT\""),
        (r#"{"cluster": 5689}"#, "cluster is 5689: give \"ADDRESS:PORT\""),
        (r#"{"timing": "fast"}"#, "give one of auto, wired, wifi, relaxed"),
        (r#"{"localTrust": true}"#, "give \"open\" or \"token\""),
        (r#"{"lan": "yes"}"#, "give true or false"),
        (r#"{"rateBurst": 0}"#, "give a whole number from 1"),
        (r#"{"availability": "high"}"#, "availability is \"high\": give \"prefer\" or \"keep\""),
        (r#"{"tools": "some"}"#, "tools is \"some\": give \"all\" or \"core\""),
        (r#"{"rateLimit": -1}"#, "give a whole number from 0"),
        (
            r#"{"stanceReminderMinutes": 43201}"#,
            "stanceReminderMinutes is 43201: give a whole number of minutes from 0 (no reminders) \
             to 43200",
        ),
        (r#"{"stanceReminderMinutes": "ten"}"#, "stanceReminderMinutes is \"ten\": give a whole"),
        (r#"{"advertise": "desk"}"#, "advertise is \"desk\": give a list of \"ADDRESS\" or"),
        (r#"{"advertise": ["::1", "desk"]}"#, "advertise[1] is \"desk\": give \"ADDRESS\" or"),
        (r#"{"advertise": ["0.0.0.0"]}"#, "advertise[0] is \"0.0.0.0\": other machines cannot"),
        (r#"{"seeds": "a"}"#, "seeds is \"a\": give a list of \"HOST:PORT\""),
        (r#"{"seeds": ["desk", "a:b:c"]}"#, "seeds[1] is \"a:b:c\": give \"HOST\", \"HOST:PORT\""),
        (r#"{"seeds": [""]}"#, "seeds[0] is \"\": give \"HOST\""),
        (r#"{"allowedHosts": ["*"]}"#, "allowedHosts[0] is \"*\": a wildcard would admit any"),
        (r#"{"allowedHosts": ["a", "*.lan"]}"#, "allowedHosts[1] is \"*.lan\": a wildcard would"),
        (r#"{"allowedHosts": ["desk:80"]}"#, "allowedHosts[0] is \"desk:80\": give a list of host"),
        (r#"{"allowedHosts": ["http://desk"]}"#, "names without a port, such as [\"desk.lan\"]"),
        (r#"{"allowedHosts": [""]}"#, "allowedHosts[0] is \"\": give a list of host names"),
        (r#"{"cluster": "224.0.0.1:1"}"#, "cluster is \"224.0.0.1:1\": it is a multicast address"),
        (r#"{"hostId": "a\nb"}"#, "give one line of text, at most 200 bytes"),
        (r#"{"name": "a b"}"#, "name is \"a b\": give 1 to 48 characters from"),
        (r#"{"name": ""}"#, "name is \"\": give a non-empty string"),
        ("[]", "are not a JSON object"),
        ("{", "settings.json is not JSON: EOF"),
        (
            r#"{"seeds": ["desk"], "lan": true, "seeds": []}"#,
            "settings.json has the key \"seeds\" twice at line 1 column 40: give each key once",
        ),
    ] {
        let text = load_error(settings);
        assert!(text.contains(expected), "{settings}: {text}");
    }
}

#[test]
fn malformed_invite_code_is_rejected() {
    let (_temp, folder) = folder("{}");
    let flags = Flags { join: Some("nexus1.voter.abc".to_owned()), ..Flags::default() };
    let error = Config::load(folder, flags).unwrap_err();
    assert!(error.is_usage());
    let text = nexus_rt::error_chain(&error);
    assert!(text.starts_with("the invite code cannot be used: invite code is truncated"), "{text}");
}

#[test]
fn changing_settings_keeps_other_keys() {
    let (_temp, folder) = folder(r#"{"http": "127.0.0.1:1", "clusterId": "old"}"#);
    let path = folder.settings();
    let changes = [("lan", true.into()), ("clusterId", "new".into())];
    Settings::change(&path, &changes).unwrap();
    let settings = Settings::read(&path).unwrap();
    assert!(settings.lan && settings.http.is_some());
    assert_eq!(settings.cluster_id.as_deref(), Some("new"));
    Settings::change(&path, &[("lan", Value::Null)]).unwrap();
    assert!(!Settings::read(&path).unwrap().lan);
}

#[test]
fn folder_lock_is_exclusive_and_names_its_holder() {
    let (_temp, folder) = folder("{}");
    assert!(folder.holder().is_none());
    let mut lock = folder.lock(1_700_000_000_000).unwrap();
    let held = folder.lock(0).unwrap_err().to_string();
    assert!(held.contains(&format!("process id {}", std::process::id())), "{held}");
    assert!(held.contains("still starting"), "{held}");
    lock.set_http_address("http://127.0.0.1:7").unwrap();
    let held = folder.lock(0).unwrap_err().to_string();
    assert!(held.contains("at http://127.0.0.1:7"), "{held}");
    assert_eq!(folder.holder().unwrap().pid, std::process::id());
    drop(lock);
    assert!(folder.holder().is_none());
}

#[test]
fn token_is_created_once_and_private() {
    let (_temp, folder) = folder("{}");
    let token = folder.token().unwrap();
    assert_eq!(token.len(), 64);
    assert_eq!(folder.token().unwrap(), token);
    let path = folder.path().join(nexus_adapter::endpoint::TOKEN_FILE);
    let permissions = std::fs::metadata(path).unwrap().permissions();
    assert_eq!(std::os::unix::fs::PermissionsExt::mode(&permissions) & 0o777, 0o600);
}

#[test]
fn contents_of_a_shared_data_folder_become_private() {
    use std::os::unix::fs::PermissionsExt as _;

    let (_temp, folder) = folder("{}");
    std::fs::set_permissions(folder.path(), std::fs::Permissions::from_mode(0o2775)).unwrap();
    std::fs::create_dir(folder.path().join("log")).unwrap();
    folder.make_contents_private();
    let mode = |name| folder.path().join(name).metadata().unwrap().permissions().mode() & 0o777;
    assert_eq!([".", "log", "state", "repos"].map(mode), [0o775, 0o700, 0o700, 0o700]);
}

#[test]
fn set_aside_keeps_data_and_copies_settings_and_token() {
    let temp = tempfile::tempdir().unwrap();
    let folder = Folder::find(Some(&temp.path().join("data"))).unwrap();
    folder.create().unwrap();
    let token = folder.token().unwrap();
    std::fs::write(folder.settings(), "{}").unwrap();
    std::fs::write(folder.path().join("member"), "x").unwrap();
    let aside = folder.set_aside("join", "now").unwrap();
    assert_eq!(aside.file_name().unwrap(), "data.before-join-now");
    assert_eq!(folder.former_data(), std::slice::from_ref(&aside));
    assert!(aside.join("member").exists() && !folder.path().join("member").exists());
    assert_eq!(folder.token().unwrap(), token);
    assert!(folder.settings().exists());
}

#[test]
fn data_in_a_volume_is_set_aside_and_put_back_within_it() {
    let (temp, folder) = folder("{}");
    let names = |path: &Path| {
        let entries = std::fs::read_dir(path).unwrap();
        let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
        names.sort();
        names
    };
    for name in ["log", "lost+found", "before-join-earlier"] {
        std::fs::create_dir(temp.path().join(name)).unwrap();
    }
    std::fs::write(temp.path().join("member"), "x").unwrap();
    let before = names(temp.path());
    let aside = folder.move_into_subfolder("before-join-now").unwrap();
    assert_eq!(names(&aside), ["log", "member", "settings.json"]);
    assert_eq!(names(temp.path()), ["before-join-earlier", "before-join-now", "lost+found"]);
    folder.put_back(&aside).unwrap();
    assert_eq!(names(temp.path()), before);
}

#[test]
fn write_error_includes_its_cause() {
    let temp = tempfile::tempdir().unwrap();
    let file = temp.path().join("file");
    std::fs::write(&file, "").unwrap();
    let folder = Folder::find(Some(&file.join("below"))).unwrap();
    let text = folder.create().unwrap_err().to_string();
    assert!(text.contains("cannot be created: there is a file where a folder should be"), "{text}");
    let text = replace_file(Path::new("/proc/nexus"), b"", 0o644).unwrap_err().to_string();
    assert!(text.starts_with("/proc/nexus cannot be written"), "{text}");
}

#[test]
fn invite_code_is_extracted_from_pasted_text() {
    let code = "nexus1.voter.ab.cd.ef";
    for text in [
        code.to_owned(),
        format!("<{code}>"),
        format!("\"{code}\"."),
        format!("nexus up --join {code} --seed 10.0.0.1:5689"),
    ] {
        assert_eq!(value::invite_code(&text), code, "{text}");
    }
    // Wrapped or invalid codes are left to the parser.
    for text in ["nex us1.voter.ab.cd.ef", "nexus2.voter", "", "\u{e9}\u{e9}"] {
        let rest = value::invite_code(text);
        assert!(text.starts_with(rest), "{text}: {rest}");
    }
}

#[test]
fn agent_settings_are_validated() {
    let text = r#"{"runMinutes": 20, "runSilenceMinutes": 3, "confirmOrders": true,
        "agentRights": [{"who": "Laptop", "rights": ["send"], "folders": ["/not/yet"]}]}"#;
    let (_temp, given) = folder(text);
    let rules = Config::load(given, Flags::default()).unwrap().agents;
    let limits = rules.limits();
    assert_eq!((limits.total.as_secs(), limits.idle.as_secs()), (1_200, 180));
    let rights: Vec<_> = rules.rights.iter().map(|(who, may)| format!("{who}: {may}")).collect();
    assert_eq!((rules.confirms_runs, rights), (true, vec!["laptop: send in /not/yet".into()]));
    assert!(load_error(r#"{"runMinutes": 0}"#).contains("minutes from 1"));
    for (entry, remedy) in [
        (r#""rights": ["steer"]"#, "nexus access allow"),
        (r#""rights": ["full"]"#, "grant send"),
        (r#""rights": []"#, "give who and rights"),
        (r#""rights": ["read"], "seconds": 5"#, "and optionally"),
        (r#""rights": ["read"], "folder": "/srv""#, "unknown field"),
        (r#""rights": ["read"], "folders": ["/srv/../etc"]"#, "absolute path"),
    ] {
        let error = load_error(&format!(r#"{{"agentRights": [{{"who": "a", {entry}}}]}}"#));
        assert!(error.contains("agentRights[0]") && error.contains(remedy), "{error}");
    }
}

#[test]
fn durations_are_validated() {
    for (text, expected) in [("90s", 90), ("15m", 900), ("1h", 3_600), ("7d", 604_800)] {
        assert_eq!(value::seconds(text), Ok(expected));
    }
    for text in ["", "1", "h", "0h", "-1h", "1.5h", "1w", "99999999999999999999d", "1é"] {
        assert!(value::seconds(text).is_err(), "{text}");
    }
    assert_eq!(value::seconds("30d"), Ok(nexus_domain::limits::INVITE_TICKS_MAX / 1_000));
    for text in ["31d", "1000000d", "2592001s"] {
        assert_eq!(value::seconds(text).unwrap_err(), "give 30d or less", "{text}");
    }
}

#[test]
fn saved_flag_settings_have_the_effect_of_the_flags() {
    let (_temp, folder) = folder(r#"{"name": "old", "seeds": ["10.0.0.3"]}"#);
    let flags = Flags {
        name: Some("desk".to_owned()),
        http: Some("127.0.0.1:1".parse().unwrap()),
        cluster: Some("127.0.0.1:2".parse().unwrap()),
        seeds: vec!["10.0.0.4:9".parse().unwrap()],
        no_mdns: true,
        ..Flags::default()
    };
    let before = Config::load(folder.clone(), flags).unwrap();
    for (key, value) in &before.flag_settings {
        Settings::change(&folder.settings(), &[(key.as_str(), value.clone())]).unwrap();
    }
    let effect = |config: Config| {
        let seeds: Vec<_> = config.seeds.into_iter().map(|given| given.seed).collect();
        (config.name, config.http, config.cluster_bind, config.mdns, seeds)
    };
    assert_eq!(effect(Config::load(folder, Flags::default()).unwrap()), effect(before));
}

#[test]
fn tokens_are_read_with_units_and_separators() {
    for (text, count) in
        [("0", 0), ("200k", 200_000), ("1.5M", 1_500_000), ("200,000", 200_000), ("2_000", 2_000)]
    {
        assert_eq!(value::tokens(text), Ok(count), "{text}");
    }
    for text in ["", "k", "1,5M", "200.000", "1.2345k", "-1", "2g", "99999999999999999999k"] {
        value::tokens(text).expect_err(text);
    }
}
