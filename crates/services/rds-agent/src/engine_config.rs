//! The configuration of a member's engine.

use std::net::{IpAddr, SocketAddr, TcpListener};
use std::time::Duration;

use quorate_base::NodeId;
use quorate_engines::token_logins::TokenLoginMode;
use quorate_engines::{EngineError, MemberPaths};
use quorate_postgres::{PostgresConfig, UpstreamSettings};
use quorate_rds::decide::member::UpstreamPrimary;
use quorate_rds::desired_parameters::DesiredParameters;
use quorate_rds::model::Instance;
use rand::RngExt;

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::certificates::prepare_folder;
use crate::member_state::LocalMember;
use crate::reconcile_loop::ReconcileError;

/// Engines listen on ports of this range: below the ports that systems give to outgoing connections.
const ENGINE_PORTS: std::ops::Range<u16> = 20_000..30_000;
const PORT_TRIES: u32 = 200;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A member's `application_name` at its upstream, which identifies it for synchronous replication.
pub fn application_name(node: &NodeId) -> String {
    format!("quorate_{}", node.as_str().replace('-', "_"))
}

/// The name of the replication slot for the standby on this node.
pub(crate) fn standby_slot(node: &NodeId) -> String {
    application_name(node)
}

/// The name of a read replica's replication slot.
#[must_use]
pub fn replica_slot(resource_id: &str) -> String {
    format!("replica_{}", resource_id.to_lowercase().replace('-', "_"))
}

/// A port on which nothing listens.
pub(crate) fn free_port(ip: IpAddr) -> Option<SocketAddr> {
    let mut random = rand::rng();
    (0..PORT_TRIES)
        .map(|_| SocketAddr::new(ip, random.random_range(ENGINE_PORTS)))
        .find(|address| TcpListener::bind(address).is_ok())
}

impl LocalMember {
    /// Records the engine's listen address in the catalog, if it differs. It is checked in every supervision pass: the write at
    /// startup may have failed, and replicas cannot connect without the address.
    pub(crate) async fn note_address(
        &self,
        assignment: &MemberAssignment,
        listen: SocketAddr,
    ) -> Result<(), ReconcileError> {
        let node = self.host.config.node.clone();
        let known = assignment.instance().topology.members.get(&node);
        if known.is_none_or(|member| member.address == Some(listen)) {
            return Ok(());
        }
        assignment
            .change(&self.host, None, |instance| {
                instance.topology.set_address(&node, listen);
            })
            .await
    }

    /// Where the engine listens.
    pub(crate) fn listen_address(
        &self,
        known: Option<SocketAddr>,
    ) -> Result<SocketAddr, EngineError> {
        listen_address(&self.host, known)
    }

    /// The settings with which this standby or read replica connects to the primary that it replicates from, including its
    /// replication slot.
    pub(crate) fn upstream(
        &self,
        instance: &Instance,
        facts: &UpstreamPrimary,
    ) -> UpstreamSettings {
        let own_instance = facts.lineage.resource_id == self.resource_id;
        let slot = if own_instance {
            standby_slot(&self.host.config.node)
        } else {
            replica_slot(&instance.resource_id)
        };
        let name = if own_instance {
            application_name(&self.host.config.node)
        } else {
            slot.clone()
        };
        UpstreamSettings {
            host: facts.address.ip().to_string(),
            port: facts.address.port(),
            server_name: None,
            slot: Some(slot),
            application_name: name,
            tls: self.paths.client_tls(),
            connect_timeout: CONNECT_TIMEOUT,
        }
    }

    /// A placeholder upstream, for a follower that is about to be promoted.
    pub(crate) fn no_upstream(&self) -> UpstreamSettings {
        UpstreamSettings {
            host: self.host.config.engine_ip.to_string(),
            port: 1,
            server_name: None,
            slot: None,
            application_name: application_name(&self.host.config.node),
            tls: self.paths.client_tls(),
            connect_timeout: CONNECT_TIMEOUT,
        }
    }

    /// The engine's configuration.
    pub(crate) fn configuration(
        &self,
        instance: &Instance,
        wanted: &DesiredParameters,
        listen: SocketAddr,
        upstream: Option<UpstreamSettings>,
        synchronous_standby: Option<String>,
    ) -> PostgresConfig {
        let mut parameters = wanted.settings.clone();
        self.limit_replay(instance, upstream.is_some(), &mut parameters);
        PostgresConfig {
            listen,
            cluster_name: instance.resource_id.to_lowercase(),
            parameters,
            tls: self.paths.server_tls(),
            force_ssl: wanted.force_ssl,
            token_logins: self.token_logins(instance, wanted),
            upstream,
            synchronous_standby,
            full_page_writes: true,
            shares_files: false,
            waits_for_upstream: false,
        }
    }

    /// The PostgreSQL server's configuration for logins with IAM tokens.
    pub(crate) fn token_logins(
        &self,
        instance: &Instance,
        wanted: &DesiredParameters,
    ) -> TokenLoginMode {
        let settings = &instance.settings;
        if !wanted.token_logins {
            return TokenLoginMode::Off;
        }
        let version = &settings.engine_version;
        let master = &settings.master_username;
        self.host.token_logins(version, master, &self.resource_id)
    }

    /// Creates the database server's folder, encrypted if the instance is, and writes new TLS certificates into it.
    pub(crate) fn prepare_folder(&self) -> Result<(), EngineError> {
        self.encrypted_folder.make()?;
        self.prepare_place(&self.paths)
    }

    /// Prepares the folder and certificates of a temporary data copy inside the member's folder.
    pub(crate) fn prepare_place(&self, place: &MemberPaths) -> Result<(), EngineError> {
        prepare_folder(&self.host, place, &self.resource_id)
    }
}

/// Chooses an engine's listen address: the one in the catalog if it is free, else another.
pub fn listen_address(
    host: &NodeAgentContext,
    known: Option<SocketAddr>,
) -> Result<SocketAddr, EngineError> {
    let ip = host.config.engine_ip;
    let known = known.filter(|at| at.ip() == ip && TcpListener::bind(at).is_ok());
    let address = known
        .or_else(|| free_port(ip))
        .ok_or(EngineError::PortInUse {
            address: SocketAddr::new(ip, ENGINE_PORTS.start),
        })?;
    host.lease.recent_ports().add(address);
    Ok(address)
}
