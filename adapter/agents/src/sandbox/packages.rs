//! Gives package managers the proxy, and the user's settings without the credentials in them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};

use super::Sandbox;
use super::downloads::{PNPM_HOME, PNPM_STORE};
use super::hosts::parse_host;
use super::plan::PROXY_PORT;
use crate::containers::Variables;
use crate::runs::environment::looks_secret;

/// The settings of pnpm before version 11.
const PNPM_SETTINGS: &str = ".config/pnpm/rc";
/// Maven's settings, of which commands get only the mirrors.
const MAVEN_SETTINGS: &str = ".m2/settings.xml";
/// The place of the gems that commands install. The system's and the user's are read-only.
const GEM_HOME: &str = ".cache/gems";
/// The files that name registries, relative to the home.
const SETTINGS: [&str; 16] = [
    ".bundle/config",
    ".config/pypoetry/config.toml",
    ".gemrc",
    ".cargo/config",
    ".cargo/config.toml",
    ".config/go/env",
    ".config/pip/pip.conf",
    PNPM_SETTINGS,
    ".config/uv/uv.toml",
    ".npmrc",
    ".pip/pip.conf",
    ".yarnrc",
    ".yarnrc.yml",
    "/etc/npmrc",
    "/etc/pip.conf",
    "/etc/uv/uv.toml",
];
/// The variables that commands get. A final `_` stands for any continuation.
const VARIABLES: &str = "LANG LANGUAGE LC_ TZ USER LOGNAME SHELL CC CXX CFLAGS CXXFLAGS LDFLAGS \
    PKG_CONFIG_PATH JAVA_HOME CARGO_ RUSTFLAGS RUSTUP_ PIP_ UV_ PYENV_ NODE_EXTRA_CA_CERTS \
    NODE_OPTIONS NPM_CONFIG_ YARN_ COREPACK_ NVM_ VOLTA_ MISE_ ASDF_ GOFLAGS GONOSUMDB GOPRIVATE \
    GOPROXY GOROOT GOSUMDB GOTOOLCHAIN SSL_CERT_ CURL_CA_BUNDLE GIT_SSL_CAINFO REQUESTS_CA_BUNDLE \
    BUN_CONFIG_REGISTRY PLAYWRIGHT_BROWSERS_PATH CHROME_BIN RBENV_ROOT";
/// The ends of the names of settings that lead out of the sandbox, in lower case with `_` for `-`.
const HOST_ONLY: &str = "cache cache_dir cachefolder store_dir target_dir build_dir rustc_wrapper \
    cargo_home corepack_home gopath project_environment prefix proxy";

/// The user's settings, as commands get them.
#[derive(Debug)]
pub(super) struct Settings {
    /// The contents of files, by their paths.
    pub(super) files: BTreeMap<PathBuf, String>,
    pub(super) variables: BTreeMap<String, String>,
}

impl Settings {
    pub(super) fn read(sandbox: &Sandbox) -> Self {
        let moved = [(".cargo", "CARGO_HOME"), (".config", "XDG_CONFIG_HOME")];
        let read = |name: &&str| {
            let source = moved.iter().find_map(|(folder, variable)| {
                let rest = Path::new(name).strip_prefix(folder).ok()?;
                Some(PathBuf::from(std::env::var_os(variable)?).join(rest))
            });
            let target = sandbox.home.join(name);
            let text = fs::read_to_string(source.as_ref().unwrap_or(&target)).ok()?;
            let text = match *name {
                MAVEN_SETTINGS => maven_mirrors(&text)?,
                // Bundler names each login after its server.
                ".bundle/config" => {
                    let mirrors = text.lines().filter(|line| line.starts_with("BUNDLE_MIRROR__"));
                    mirrors
                        .fold("---\n".to_owned(), |all, it| all + &without_credentials(it) + "\n")
                }
                _ => filtered(&text, &sandbox.rules.variables),
            };
            Some((target, text))
        };
        let is_listed = |name: &str| {
            let mut listed = VARIABLES.split(' ');
            listed.any(|it| if it.ends_with('_') { name.starts_with(it) } else { name == it })
        };
        let variables = Variables::from_iter(std::env::vars_os()).0.into_iter();
        let variables = variables
            .filter(|(name, _)| is_listed(&name.to_uppercase()) && !is_withheld(name))
            .map(|(name, value)| (name, without_credentials(&value)));
        let mut files =
            BTreeMap::from_iter(SETTINGS.iter().chain(&[MAVEN_SETTINGS]).filter_map(read));
        let store = format!("store-dir={}\n", pnpm_store(sandbox));
        files.entry(sandbox.home.join(PNPM_SETTINGS)).or_default().push_str(&store);
        Self { files, variables: variables.collect() }
    }

    /// Returns the hosts of the URLs in the settings.
    pub(super) fn registries(&self) -> BTreeSet<String> {
        let urls =
            self.words().filter(|word| word.contains("http://") || word.contains("https://"));
        urls.filter_map(|url| parse_host(url).ok()).collect()
    }

    /// Returns the certificates that the settings name, such as that of a company's proxy.
    pub(super) fn certificates(&self) -> BTreeSet<PathBuf> {
        let is_named = |word: &&str| [".pem", ".crt"].iter().any(|end| word.ends_with(end));
        let files = self.words().filter(is_named).map(PathBuf::from);
        files
            .filter(|file| file.is_absolute() && !file.starts_with("/etc"))
            .filter(|file| fs::read_to_string(file).is_ok_and(|it| !it.contains("PRIVATE KEY")))
            .collect()
    }

    fn words(&self) -> impl Iterator<Item = &str> {
        let lines = self.files.values().chain(self.variables.values()).flat_map(|it| it.lines());
        let lines = lines.filter_map(|line| line.split(" #").next());
        lines.flat_map(|line| line.split(|it: char| is_url_end(it) || it == '='))
    }

    /// Returns the whole environment of commands.
    pub(super) fn environment(&self, sandbox: &Sandbox) -> BTreeMap<String, String> {
        let proxy = format!("http://127.0.0.1:{PROXY_PORT}");
        let store = pnpm_store(sandbox);
        let mut all = self.variables.clone();
        let mut set = |name: &str, value: &str| drop(all.insert(name.to_owned(), value.to_owned()));
        for name in ["http_proxy", "https_proxy", "YARN_HTTP_PROXY", "YARN_HTTPS_PROXY"] {
            set(name, &proxy);
            set(&name.to_uppercase(), &proxy);
        }
        for name in ["no_proxy", "NO_PROXY"] {
            set(name, "localhost,127.0.0.1,0.0.0.0,::1");
        }
        for name in ["CI", "NODE_USE_ENV_PROXY"] {
            set(name, "1");
        }
        set("HOME", &sandbox.home.to_string_lossy());
        set("PATH", &sandbox.path.to_string_lossy());
        set("GIT_TERMINAL_PROMPT", "0");
        set("GIT_EDITOR", "true");
        set("JAVA_TOOL_OPTIONS", &java_options(&sandbox.home));
        set("GEM_HOME", &sandbox.home.join(GEM_HOME).to_string_lossy());
        // A final colon adds Ruby's own folders.
        let gems = ["GEM_HOME", "GEM_PATH"].iter().filter_map(std::env::var_os);
        set("GEM_PATH", &gems.fold(String::new(), |all, it| all + &it.to_string_lossy() + ":"));
        set("BUNDLE_GLOBAL_GEM_CACHE", "true");
        set("MISE_TRUSTED_CONFIG_PATHS", "/");
        // No hard link leads from a cache to the workspace, which is another mount. pnpm would
        // therefore put its store into the workspace.
        set("UV_LINK_MODE", "copy");
        set("PNPM_HOME", &sandbox.home.join(PNPM_HOME).to_string_lossy());
        set("pnpm_config_store_dir", &store);
        if let Some(workspace) = &sandbox.workspace {
            let hash = digest(&SHA256, workspace.folder.as_os_str().as_encoded_bytes());
            set("NEXUS_WORKSPACE", &format!("nexus_{:.10}", HEXLOWER.encode(hash.as_ref())));
        }
        all.extend(Variables::from_iter(nexus_rt::secrets::named(&sandbox.rules.variables)).0);
        all
    }
}

fn pnpm_store(sandbox: &Sandbox) -> String {
    sandbox.home.join(PNPM_STORE).display().to_string()
}

/// Returns the properties of the JVM, which ignores `https_proxy` and `HOME`. Maven 3.9 and 4 each
/// have a switch without which they ignore these too.
fn java_options(home: &Path) -> String {
    let proxies = ["http", "https"]
        .map(|it| format!("-D{it}.proxyHost=127.0.0.1 -D{it}.proxyPort={PROXY_PORT}"));
    let home = home.to_str().filter(|home| !home.contains([' ', '"', '\'']));
    format!(
        "{} -Daether.connector.http.useSystemProperties=true \
         -Daether.transport.apache.useSystemProperties=true{}",
        proxies.join(" "),
        home.map(|home| format!(" -Duser.home={home}")).unwrap_or_default()
    )
}

/// Returns settings for Maven with only the mirrors of the user's, if those have any.
fn maven_mirrors(text: &str) -> Option<String> {
    let mut parts = text.split("<!--");
    let mut plain = parts.next()?.to_owned();
    plain.extend(parts.filter_map(|part| Some(part.split_once("-->")?.1)));
    let mirrors = plain.split_once("<mirrors>")?.1.split_once("</mirrors>")?.0;
    Some(format!("<settings><mirrors>{}</mirrors></settings>\n", without_credentials(mirrors)))
}

/// Returns whether a setting is a secret, or names a folder or a proxy of the host.
fn is_withheld(name: &str) -> bool {
    let name = name.to_lowercase().replace('-', "_");
    let is_host_only = name != "goproxy" && HOST_ONLY.split(' ').any(|end| name.ends_with(end));
    is_host_only || looks_secret(&name) || name.ends_with("authident")
}

/// Returns a settings file without comments and withheld settings. A setting that only refers to
/// one of the `passed` variables stays.
pub(super) fn filtered(text: &str, passed: &[String]) -> String {
    let is_kept = |line: &&str| {
        let words = |text| {
            let is_separator = |it: char| !it.is_alphanumeric() && !"-_".contains(it);
            str::split(text, is_separator).filter(|word| !word.is_empty())
        };
        // A name ends at `=`, or in yarn's files at white space.
        let assigned = line.rsplit('=').skip(1);
        let first = line.split_whitespace().next().filter(|it| !it.contains(['=', '[']));
        let mut names = assigned.chain(first).filter_map(|before| words(before).next_back());
        let is_passed = passed.iter().any(|name| line.trim().ends_with(&format!("=${{{name}}}")));
        is_passed || !names.any(is_withheld)
    };
    let settings = statements(text.trim_start_matches('\u{feff}')).into_iter();
    let lines = settings.filter(|lines| lines.iter().all(is_kept)).flatten();
    lines.map(|line| without_credentials(line) + "\n").collect()
}

/// Returns the lines of each setting, without comments. In TOML, a value may span several.
fn statements(text: &str) -> Vec<Vec<&str>> {
    let parses = |text: &str| toml::de::DeTable::parse(text).is_ok();
    let is_toml = parses(text);
    let mut all = Vec::new();
    let mut lines = Vec::new();
    for line in text.lines().filter(|line| !line.trim_start().starts_with(['#', ';'])) {
        lines.push(line);
        if !is_toml || parses(&lines.join("\n")) {
            all.push(std::mem::take(&mut lines));
        }
    }
    all
}

/// Removes the user and the password from each URL in a text.
pub(crate) fn without_credentials(text: &str) -> String {
    let mut parts = text.split("://");
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let authority = part.split(|it: char| it == '/' || it.is_whitespace()).next();
        let start = authority.and_then(|it| it.rfind('@')).map_or(0, |at| at + 1);
        result.extend(["://", part.split_at(start).1]);
    }
    result
}

fn is_url_end(letter: char) -> bool {
    letter.is_whitespace() || "\"',|<>".contains(letter)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn maven_keeps_only_its_mirrors() {
        let text = "<settings><servers><server><password>ZZ</password></server></servers>\r\n\
                    <!-- <mirrors>ZZ</mirrors> --><mirrors><mirror>\
                    <url>https://ann:ZZ@maven.corp/all</url></mirror></mirrors></settings>";
        let kept = maven_mirrors(text).unwrap();
        assert!(!kept.contains("ZZ"), "{kept}");
        let settings = Settings { files: [("a".into(), kept)].into(), variables: [].into() };
        assert_eq!(Vec::from_iter(settings.registries()), ["maven.corp"]);
        assert_eq!(maven_mirrors("<settings/>"), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: proptest::test_runner::RngSeed::Fixed(1),
            ..ProptestConfig::default()
        })]

        #[test]
        fn toml_loses_a_secret_with_all_of_its_lines(gap in "(\r?\n| ){0,3}") {
            let kept = format!("[net]\nflags = [{gap}'a',{gap}]\n");
            let text = format!("token = '''{gap}ZZ'''\ncredential-providers = [{gap}'ZZ']\n{kept}");
            prop_assert_eq!(filtered(&text, &[]), kept.replace('\r', ""));
        }

        #[test]
        fn settings_keep_their_registries_and_lose_their_secrets(
            secret in "ZZ[a-c0-9@:=,%+]{0,9}ZZ",
            end in "\r?\n",
        ) {
            let lines = [
                "\u{feff}@corp:registry=https://npm.corp/".to_owned(),
                format!("//npm.corp/:_authToken={secret}"),
                format!("; _password={secret} https://comment.corp"),
                format!("index-url = https://ann:{secret}@PyPI.corp:8443/simple"),
                format!("other = {{ index = \"x\", token = \"{secret}\" }}"),
                format!("  npmAuthIdent: {secret}"),
                format!("\"//npm.corp/:_authToken\" \"{secret}\""),
                "index = \"sparse+https://crates.corp/\"".to_owned(),
                "https-proxy=http://proxy.corp".to_owned(),
                "GOPROXY=https://go.corp,direct".to_owned(),
                "//npm.corp/:_authToken=${NPM_TOKEN}".to_owned(),
            ];
            let text = filtered(&lines.join(&end), &["NPM_TOKEN".to_owned()]);
            prop_assert!(!text.contains("ZZ") && text.contains("NPM_TOKEN"), "{}", text);
            let settings = Settings { files: [("a".into(), text)].into(), variables: [].into() };
            let hosts = Vec::from_iter(settings.registries());
            prop_assert_eq!(hosts, ["crates.corp", "go.corp", "npm.corp", "pypi.corp:8443"]);
        }
    }
}
