//! `dns`: the names of endpoints, and how this host finds them.

use std::fs::Permissions;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};

use quorate_control::{Endpoint, NAME_DOMAINS, configuration_alias, endpoint_name};
use quorate_gateway::dns::{DnsResolverOrHostsFile, remove_hosts};
use quorate_installation::layout::{DataFolder, RunningProcessRecord};
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;

use crate::cli::{DnsMechanism, DnsResolverSetupArgs};
use crate::output::{print_table, say};

const HOSTS: &str = "/etc/hosts";
/// The drop-in configuration of systemd-resolved.
const RESOLVED: &str = "/etc/systemd/resolved.conf.d/quorate.conf";
/// This path exists while systemd-resolved runs.
const RESOLVED_RUNS: &str = "/run/systemd/resolve/stub-resolv.conf";

/// Lists the endpoints' DNS names, sets this host up to resolve them, or undoes that setup.
pub(crate) async fn dns(args: &DnsResolverSetupArgs) -> anyhow::Result<()> {
    let layout = args.data.layout()?;
    if args.remove {
        return remove(&layout);
    }
    let running = layout
        .running()
        .context("no gateway runs on this host: start it with `quorate up` or `quorate gateway`")?;
    let server = running
        .dns
        .context("the gateway's DNS port is in use: set `dns` in its configuration")?;
    match args.install {
        Some(way) => install(&layout, way, server),
        None => show(&layout, &running, server).await,
    }
}

async fn show(
    layout: &DataFolder,
    running: &RunningProcessRecord,
    server: SocketAddr,
) -> anyhow::Result<()> {
    let shared = running.endpoint_address.context("restart the gateway")?;
    let mut rows = Vec::new();
    for region in &running.regions {
        let catalog = GatewayInternalRpcClients::follow(layout, region)?
            .remote
            .catalog();
        for endpoint in catalog.list::<Endpoint>().await? {
            let address = endpoint.record.at.on(shared).ip();
            let alias = endpoint
                .record
                .cluster
                .and(configuration_alias(&endpoint.id));
            let ids = [endpoint.id].into_iter().chain(alias);
            let names = ids.filter_map(|id| endpoint_name(region, &id));
            rows.extend(names.map(|name| [address.to_string(), name]));
        }
    }
    print_table(["address", "name"], rows);
    let domains = NAME_DOMAINS.join(" and ");
    say(&format!(
        "\n{server} answers for {domains}, over UDP and TCP. `quorate dns --install` makes this host use it.\nThe API \
         then returns names instead of addresses."
    ));
    Ok(())
}

fn install(
    layout: &DataFolder,
    way: Option<DnsMechanism>,
    server: SocketAddr,
) -> anyhow::Result<()> {
    let way = way.unwrap_or(if Path::new(RESOLVED_RUNS).exists() {
        DnsMechanism::Resolved
    } else {
        DnsMechanism::Hosts
    });
    let way = match way {
        DnsMechanism::Resolved if resolved_has_servers() => {
            say(
                "systemd-resolved has global servers, and cannot choose among them by domain. It serves the names from /etc/hosts instead.",
            );
            if gone(Path::new(RESOLVED))? {
                restart_resolved()?;
            }
            DnsMechanism::Hosts
        }
        way => way,
    };
    let (resolution, done) = match way {
        DnsMechanism::Resolved => {
            write(Path::new(RESOLVED), &resolved_settings(server))?;
            // systemd-resolved does not run as root.
            for (path, mode) in Path::new(RESOLVED).ancestors().zip([0o644, 0o755]) {
                std::fs::set_permissions(path, Permissions::from_mode(mode))?;
            }
            restart_resolved()?;
            (
                DnsResolverOrHostsFile::Resolver,
                format!("Wrote {RESOLVED}."),
            )
        }
        DnsMechanism::Hosts => {
            let file = std::fs::OpenOptions::new().append(true).open(HOSTS);
            file.with_context(|| format!("cannot write {HOSTS}: run this command as root"))?;
            let done =
                format!("The gateway keeps the names in {HOSTS}, if it has write permission.");
            (DnsResolverOrHostsFile::Hosts(PathBuf::from(HOSTS)), done)
        }
        DnsMechanism::Own => (
            DnsResolverOrHostsFile::Resolver,
            format!("Configure your resolver to ask {server}."),
        ),
    };
    write(&layout.resolution(), &serde_json::to_string(&resolution)?)?;
    say(&format!(
        "{done} The API returns names as soon as this host resolves them."
    ));
    Ok(())
}

fn remove(layout: &DataFolder) -> anyhow::Result<()> {
    // Remove the record of the DNS setup first, so that the gateway stops rewriting the hosts file.
    let had = gone(&layout.resolution())?;
    remove_hosts(Path::new(HOSTS)).with_context(|| format!("cannot write {HOSTS}"))?;
    if gone(Path::new(RESOLVED))? {
        restart_resolved()?;
    }
    say(if had {
        "This host no longer resolves the names. The API returns addresses."
    } else {
        "This host was not set up to resolve the names."
    });
    Ok(())
}

/// Whether systemd-resolved has global DNS servers configured, which ours would be mixed with or replace (resolved.conf(5),
/// `DNS=`).
fn resolved_has_servers() -> bool {
    let has_line = |file: &Path, is: fn(&str) -> bool| {
        std::fs::read_to_string(file).is_ok_and(|text| text.lines().map(str::trim).any(is))
    };
    let mut files = ["/etc", "/run", "/usr/local/lib", "/usr/lib"]
        .into_iter()
        .flat_map(|top| {
            let drop_ins = std::fs::read_dir(format!("{top}/systemd/resolved.conf.d"))
                .into_iter()
                .flatten()
                .flatten();
            drop_ins
                .map(|entry| entry.path())
                .chain([Path::new(top).join("systemd/resolved.conf")])
        });
    let names_servers = |line: &str| {
        line.split_once('=')
            .is_some_and(|(key, value)| key.trim() == "DNS" && !value.is_empty())
    };
    files.any(|file| file != Path::new(RESOLVED) && has_line(&file, names_servers))
        || has_line(Path::new("/etc/resolv.conf"), |line| {
            line.starts_with("nameserver") && !line.ends_with("127.0.0.53")
        })
}

fn resolved_settings(server: SocketAddr) -> String {
    let domains = NAME_DOMAINS.map(|domain| format!("~{domain}")).join(" ");
    format!("[Resolve]\nDNS={server}\nDomains={domains}\n")
}

fn restart_resolved() -> anyhow::Result<()> {
    let mut command = Command::new("systemctl");
    let status = command.args(["restart", "systemd-resolved"]).status();
    let status = status.context("cannot run systemctl")?;
    ensure!(
        status.success(),
        "systemd-resolved did not restart: {status}"
    );
    Ok(())
}

fn write(file: &Path, text: &str) -> anyhow::Result<()> {
    let folder = file.parent().context("a file lies in a folder")?;
    let written = std::fs::create_dir_all(folder).and_then(|()| std::fs::write(file, text));
    written.with_context(|| format!("cannot write {}", file.display()))
}

/// Removes a file, and returns whether it existed.
fn gone(file: &Path) -> anyhow::Result<bool> {
    match std::fs::remove_file(file) {
        Ok(()) => Ok(true),
        Err(e) if e.kind() == ErrorKind::NotFound => Ok(false),
        Err(e) => Err(e).with_context(|| format!("cannot remove {}", file.display())),
    }
}
