//! Tests of settings as people type them and as n2n-nexus writes them.

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{Config, RngSeed};

use super::*;

/// Each key with the spellings of one value. The first is the plain one.
const SPELLINGS: [(&str, &[&str]); 10] = [
    ("backups", &["30", "\"30\"", "30.0", "3e1", "\" 30 \"", "\"30.0\""]),
    ("port", &["7000", "\"7000\"", "7000.0"]),
    ("runMinutes", &["5", "\"5\""]),
    ("tools", &["\"core\"", "\"CORE\"", "\" core \""]),
    ("timing", &["\"wifi\"", "\"WiFi\""]),
    ("localTrust", &["\"open\"", "\"Open \""]),
    ("mdns", &["false", "\"false\"", "\"FALSE\""]),
    ("name", &["\"desk\"", "\" desk\""]),
    ("hostId", &["\"a//b,} /* c */\""]),
    ("seeds", &["[\"10.0.0.3\"]", "[\" 10.0.0.3 \", /* last */]"]),
];
const GAPS: [&str; 6] = ["", " ", "\r\n\t", "// für \"x\", }\n", "/* a\n, ] */", " // b\r\n"];

fn read(bytes: impl AsRef<[u8]>) -> Result<Settings, SettingsError> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("settings.json");
    std::fs::write(&path, bytes).unwrap();
    Settings::read(&path)
}

/// Generates a file in an arbitrary spelling, and the same settings as plain JSON.
fn spelled_and_plain() -> impl Strategy<Value = (String, String)> {
    let gap = || select(&GAPS[..]);
    let entry = |(key, values): (&'static str, &'static [&'static str])| {
        prop::option::of((select(values), gap(), gap(), gap()).prop_map(move |(value, a, b, c)| {
            (format!("{a}\"{key}\":{b}{value}{c}"), format!("\"{key}\":{}", values[0]))
        }))
    };
    let ends = (select(&["", "\u{feff}"][..]), gap(), any::<bool>(), gap());
    (SPELLINGS.map(entry), ends).prop_map(|(entries, (mark, before, has_comma, after))| {
        let (spelled, plain): (Vec<_>, Vec<_>) = entries.into_iter().flatten().unzip();
        let comma = if has_comma && !spelled.is_empty() { "," } else { "" };
        let spelled = format!("{mark}{before}{{{}{comma}{after}}}{after}", spelled.join(","));
        (spelled, format!("{{{}}}", plain.join(",")))
    })
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(24), ..Config::default() })]

    #[test]
    fn every_spelling_gives_the_same_settings((spelled, plain) in spelled_and_plain()) {
        prop_assert_eq!(read(spelled).unwrap(), read(plain).unwrap());
    }

    #[test]
    fn an_edit_changes_only_its_keys((spelled, _) in spelled_and_plain()) {
        let changes = [("lan", true.into()), ("mdns", true.into()), ("name", Value::Null)];
        let edited = file::edit(spelled.as_bytes(), &changes).unwrap();
        let expected = Settings { lan: true, mdns: true, name: None, ..read(spelled).unwrap() };
        prop_assert_eq!(read(&edited).unwrap(), expected, "{}", edited);
    }

    #[test]
    fn strict_json_keeps_its_meaning_and_nothing_panics(text in r#"[\[\]{},:"/*\\ a1ü\n]{0,12}"#) {
        let lenient = file::parse(text.as_bytes());
        if let Ok(strict) = nexus_contract::json::parse(text.as_bytes()) {
            prop_assert_eq!(lenient.unwrap(), strict);
        }
    }
}

#[test]
fn a_file_without_content_has_the_defaults() {
    for text in ["", " \r\n", "\u{feff}", "// nothing yet", "/* nothing */\n"] {
        assert_eq!(read(text).unwrap(), read("{}").unwrap(), "{text:?}");
    }
}

#[test]
fn ambiguous_settings_are_refused_with_their_position() {
    for (text, words) in [
        ("// a\n{\"lan\": true\n\"mdns\": true}", "at line 3 column 1"),
        ("{,}", "is not JSON"),
        ("{\"lan\": true,,}", "is not JSON"),
        ("{} /* open", "is not JSON"),
        ("{\"backups\": 1, // a\n\"backups\": 2}", "twice at line 2"),
        ("{\"backups\": 1.5}", "backups is 1.5: give a whole number"),
        ("{\"backups\": \"1,5\"}", "give a whole number"),
        ("{\"backups\": \"\"}", "give a whole number"),
    ] {
        let error = read(text).unwrap_err().to_string();
        assert!(error.contains(words), "{text}: {error}");
    }
}

#[test]
fn changing_a_key_keeps_comments() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("settings.json");
    for text in ["// mine\n", "{\n  \"backups\": \"3\", // mine\n}\n"] {
        std::fs::write(&path, text).unwrap();
        Settings::change(&path, &[("lan", true.into())]).unwrap();
        assert!(std::fs::read_to_string(&path).unwrap().contains("// mine"), "{text}");
        assert!(Settings::read(&path).unwrap().lan, "{text}");
    }
}

#[test]
fn settings_that_n2n_nexus_accepts_never_stop_the_start() {
    let settings = read(
        r#"{"host": "desk.lan", "port": 7000, "discoveryPort": 5688, "allowedHosts": ["*"],
            "rateLimit": 0.5, "rateBurst": 0, "maxAutoTurns": 8, "stanceReminderMinutes": 99999,
            "meetingRetentionDays": 30, "retentionDays": 7, "fromTheFuture": {}}"#,
    )
    .unwrap();
    assert_eq!(settings.http, Some("127.0.0.1:7000".parse().unwrap()));
    assert_eq!((settings.max_auto_turns, settings.rate_limit), (Some(8), None));
    assert_eq!(settings.allowed_hosts, [""; 0]);
    let warnings = settings.warnings.join("\n");
    for words in ["retentionDays", "fromTheFuture", "default for host", "default for rateBurst"] {
        assert!(warnings.contains(words), "{words}: {warnings}");
    }
    assert!(warnings.contains("run `nexus retention --days 7 --meeting-days 30`"), "{warnings}");
    for own in [r#""confirmOrder": true"#, r#""localTrust": "maybe""#] {
        assert!(read(format!(r#"{{"retentionDays": 7, {own}}}"#)).is_err(), "{own}");
    }
}
