//! The keys of `settings.json`.
//!
//! The reference of settings is generated from the comment above each key, which must end with the
//! default. A default in backticks is JSON, and a test compares it with the real one.

/// Every key, in the order of the documentation.
pub(super) const KEYS: &[&str] = &[
    // The address of the HTTP API and the web UI. Default: `"127.0.0.1:5688"`.
    "http",
    // The UDP address at which other machines reach this one. Setting it opens the port without an
    // invite. Default: loopback until the first invite or join, then port 5689.
    "cluster",
    // This machine's name. Default: the host name.
    "name",
    // A unique id, for machines that share a machine id. Default: the machine id.
    "hostId",
    // Addresses to announce to other machines instead of the detected ones. Default: `[]`.
    "advertise",
    // Host names that HTTP requests may use, besides IP addresses, `localhost` and
    // `host.docker.internal`. Default: `[]`.
    "allowedHosts",
    // `"open"` accepts tool calls and hooks from this machine without the token. Acting as a
    // person, `coding_agents`, and `board` actions that can start an agent still need it.
    // Default: `"token"`.
    "localTrust",
    // Listen on the LAN. nexus sets this at the first invite or join. Default: `false`.
    "lan",
    // The cluster that the data folder belongs to. nexus sets this. Default: none.
    "clusterId",
    // Find other machines by multicast DNS. Default: `true`.
    "mdns",
    // The TCP port for agent tokens, which is open only while one with `--lan` is valid. With 0, or
    // if the port is taken, nexus picks one. Default: `5691`.
    "agentPort",
    // The longest time until a silent leader is replaced: `"wired"` (1.5 s), `"wifi"` (3 s) or
    // `"relaxed"` (5 s), the same on every machine. `"auto"` measures the network.
    // Default: `"auto"`.
    "timing",
    // Calls per second for each caller; 0 means no limit. Default: `20`.
    "rateLimit",
    // Calls that a caller may make in a burst. Default: `60`.
    "rateBurst",
    // Minutes of silence in a meeting before missing stances on a draft are requested; 0 means
    // never. Default: `10`.
    "stanceReminderMinutes",
    // Turns that nexus may start in an agent between two prompts of its user; 0 means no limit.
    // Setting it replaces the loop protection of direct messages. Default: none.
    "maxAutoTurns",
    // Daily backups to keep in `backups/`; 0 disables them. All but the newest take at most 1 GiB.
    // Default: `7`.
    "backups",
    // Queue messages and changes to tasks on this machine while no majority of the machines is
    // reachable, instead of failing. Default: `true`.
    "outbox",
    // Mark this machine as one that often sleeps or leaves, so that it votes only if no other can.
    // Default: true if it has a battery.
    "portable",
    // When one of three machines may decide alone. With `"prefer"`, it does as soon as another one
    // sleeps, and with `"keep"`, never. Use the same value on every machine. Default: once both
    // others have left.
    "availability",
    // The tool set of `/mcp`: `"all"` or `"core"`. Default: `"all"`.
    "tools",
    // Addresses (`HOST:PORT`) at which to look for other machines. Default: `[]`.
    "seeds",
    // The address at which to serve 0xAgent clients, such as `"127.0.0.1:9876"`. Default: none.
    "bus",
    // The token that 0xAgent clients send as `x-bus-token`. Required unless `bus` is on loopback.
    // Default: none.
    "busToken",
    // Permissions for this machine's coding agents, in addition to those of `nexus access allow`.
    // Each entry has `who` and `rights`, and optionally `agents` and `folders`. Default: `[]`.
    "agentRights",
    // Further home folders, such as those of containers, whose sessions appear in lists, search and
    // usage. nexus only reads them, and follows no links in them. Default: `[]`.
    "agentHomes",
    // Ask a person before an agent on this machine starts or stops a run. Default: `false`.
    "confirmOrders",
    // The longest duration of a run. Default: `720`.
    "runMinutes",
    // The longest time that a run may produce no output. Default: `60`.
    "runSilenceMinutes",
    // The engine for the containers of agents: `"podman"`, `"docker"` or a path. Changes to this
    // and the following settings need no restart. Default: the first one that is installed.
    "containerEngine",
    // The engine's network for them, such as `"none"`, `"host"` or one with a proxy.
    // Default: the engine's default.
    "containerNetwork",
    // The most processors that one container may use. Default: no limit.
    "containerCpus",
    // The most memory that one container may use. Default: no limit.
    "containerMemoryMib",
    // The most processes that one container may have. Default: the repository's limit, or 4096.
    "containerProcesses",
    // Build the image of a repository's `devcontainer.json`. Default: `false`.
    "containerBuilds",
    // The agents whose login their containers get. Default: `[]`.
    "containerLogins",
    // The names of variables that containers get. Default: `[]`.
    "containerEnv",
    // Files that the containers of agents get, relative to your home. Default: `[]`.
    "containerFiles",
];
