//! The ports that a gateway listens on.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, TcpListener, UdpSocket};

use quorate_installation::config::InstallationConfig;
use quorate_installation::layout::RunningProcessRecord;
use quorate_installation::unsigned_client::check_health;

use super::DoctorFinding;

/// The default ports of endpoints: PostgreSQL, MySQL, Redis, Memcached.
const USUAL_PORTS: [u16; 4] = [5432, 3306, 6379, 11211];

/// Checks that the gateway's ports are free, unless a gateway is already running on them.
pub(super) async fn ports(
    config: &InstallationConfig,
    running: Option<&RunningProcessRecord>,
) -> Vec<DoctorFinding> {
    let Some(running) = running else {
        if check_health(config.api).await.is_ok() {
            let found = format!(
                "Quorate runs on {} already, with another data folder.",
                config.api
            );
            return vec![DoctorFinding::warning(
                "API port",
                found,
                "`sudo quorate doctor` checks the system's service. A second region needs --api.",
            )];
        }
        return vec![api(config.api), dns(config.dns), endpoints(config)];
    };
    let api = DoctorFinding::ok("API port", format!("Quorate listens on {}.", running.api));
    let dns = match running.dns {
        Some(at) => DoctorFinding::ok("DNS port", format!("Quorate listens on {at}.")),
        None => without_names(format!("Quorate could not listen on {}.", config.dns)),
    };
    vec![api, dns]
}

fn api(at: SocketAddr) -> DoctorFinding {
    match TcpListener::bind(at) {
        Ok(_) => DoctorFinding::ok("API port", format!("{at} is free.")),
        Err(error) => DoctorFinding::problem(
            "API port",
            refused(at, &error),
            format!(
                "Choose another address with --api. `ss -ltnp sport = :{}` names the program that has this port.",
                at.port()
            ),
        ),
    }
}

fn dns(at: SocketAddr) -> DoctorFinding {
    match TcpListener::bind(at).and_then(|_| UdpSocket::bind(at)) {
        Ok(_) => DoctorFinding::ok("DNS port", format!("{at} is free.")),
        Err(error) => without_names(refused(at, &error)),
    }
}

fn without_names(why: String) -> DoctorFinding {
    DoctorFinding::warning(
        "DNS port",
        format!("{why} Endpoints work by address, but not by name."),
        "Set `dns` in the configuration to a free address.",
    )
}

fn endpoints(config: &InstallationConfig) -> DoctorFinding {
    const CHECK: &str = "endpoints";
    let address = config.endpoint_address;
    if let Err(error) = TcpListener::bind((address, 0)) {
        // With the default API address this may be a node-only host, whose configuration names another host's gateway. So only
        // warn.
        if config.api == InstallationConfig::default().api {
            let found = format!(
                "This host lacks the address {address}, so it can run a node but no gateway."
            );
            return DoctorFinding::warning(
                CHECK,
                found,
                "For a gateway or `quorate up`, set `endpoint_address` to an address of this host.",
            );
        }
        return DoctorFinding::problem(
            CHECK,
            format!("Quorate cannot listen on {address}: {error}."),
            "Set `endpoint_address` in the configuration to an address of this host.",
        );
    }
    let taken = USUAL_PORTS
        .into_iter()
        .filter(|port| TcpListener::bind((address, *port)).is_err());
    let taken: Vec<String> = taken.map(|port| port.to_string()).collect();
    if taken.is_empty() {
        return DoctorFinding::ok(
            CHECK,
            format!("The engines' usual ports are free on {address}."),
        );
    }
    DoctorFinding::warning(
        CHECK,
        format!(
            "Other programs use these ports of {address}: {}. Endpoints get another address or port.",
            taken.join(", ")
        ),
        "Take address and port from the API's answers, or stop those programs.",
    )
}

fn refused(at: SocketAddr, error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::AddrInUse => format!("Another program uses {at}."),
        _ => format!("Quorate cannot listen on {at}: {error}."),
    }
}
