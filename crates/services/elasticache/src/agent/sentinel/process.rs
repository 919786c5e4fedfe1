//! Starts a node's Redis Sentinel process, and manages its folder, its passwords and its listen address.

use std::net::SocketAddr;
use std::time::Duration;

use rand::RngExt;

use quorate_control::{CatalogError, Txn};
use quorate_engines::EngineError;
use quorate_engines::redis::{RedisPaths, RedisTlsMode};
use quorate_engines::sentinel::{RunningSentinel, SentinelConfig, SentinelServer};

use crate::agent::marker_file::MemberMarkerFile;
use crate::agent::reconcile_loop::ReconcileError;
use crate::agent::sentinel::monitor_reconciler::SentinelSupervisor;
use crate::model::{NodeSentinelAddresses, RegionSentinelPasswords};

const START_TIMEOUT: Duration = Duration::from_secs(10);
/// The catalog id of the record with the passwords that all Sentinels share.
pub(super) const PASSWORDS: &str = "region";

impl SentinelSupervisor {
    /// Starts the Sentinel on its folder, and tells the catalog where it listens.
    pub(super) async fn start(&self, epoch: u64) -> Result<RunningSentinel, ReconcileError> {
        let host = &self.host;
        let program = host.sentinel();
        let program = program.ok_or_else(|| {
            ReconcileError::Host(String::from(
                "no Sentinel on this host: install the package `redis-server`",
            ))
        })?;
        let passwords = self.passwords().await?;
        let root = host.config.folder.join(match self.tls {
            RedisTlsMode::Off => "sentinel",
            RedisTlsMode::Only => "sentinel-tls",
        });
        let paths = RedisPaths::new(&root, &host.account)?;
        paths.prepare(&host.account)?;
        if self.tls == RedisTlsMode::Only {
            paths.write_tls(&host.account, &host.certificates()?)?;
        }
        let port = match MemberMarkerFile::read(&root)? {
            Some(marker) => marker.port,
            None => {
                let port = host.free_port(false)?;
                MemberMarkerFile::new(0, port).write(&root)?;
                port
            }
        };
        let listen = SocketAddr::new(host.config.engine_ip, port);

        let config = SentinelConfig {
            identity: host.config.node.to_string(),
            listen,
            tls: self.tls,
            inner_password: passwords.inner,
            client_password: passwords.client.clone(),
            epoch,
        };
        let started = SentinelServer::new(program, paths)
            .start(config, START_TIMEOUT)
            .await;
        if let Err(EngineError::PortInUse { .. }) = &started {
            MemberMarkerFile::new(0, host.free_port(false)?).write(&root)?;
        }
        let started = started?;
        self.register(listen, passwords.client).await?;
        Ok(started)
    }

    async fn register(
        &self,
        listen: SocketAddr,
        client_password: String,
    ) -> Result<(), CatalogError> {
        let catalog = &self.host.catalog;
        let id = self.host.config.node.as_str();
        loop {
            let read = catalog.read::<NodeSentinelAddresses>(id).await?;
            let mut record = read.as_ref().map_or_else(
                || NodeSentinelAddresses {
                    plain: None,
                    tls: None,
                    client_password: client_password.clone(),
                },
                |read| read.record.clone(),
            );
            match self.tls {
                RedisTlsMode::Off => record.plain = Some(listen),
                RedisTlsMode::Only => record.tls = Some(listen),
            }
            let txn = match &read {
                Some(read) => Txn::new().replace(read, &record),
                None => Txn::new().insert(id, &record),
            };
            match catalog.commit(txn).await {
                // The host's two Sentinels, for plain and TLS caches, share this record. The other one wrote first, so retry.
                Err(CatalogError::Conflict { .. }) => {}
                other => return other.map(|_| ()),
            }
        }
    }

    /// The passwords that all Sentinels share; the first caller generates them.
    async fn passwords(&self) -> Result<RegionSentinelPasswords, CatalogError> {
        let catalog = &self.host.catalog;
        if let Some(known) = catalog.read::<RegionSentinelPasswords>(PASSWORDS).await? {
            return Ok(known.record);
        }
        let random = || hex::encode(rand::rng().random::<[u8; 24]>());
        let made = RegionSentinelPasswords {
            inner: random(),
            client: random(),
        };
        match catalog.commit(Txn::new().insert(PASSWORDS, &made)).await {
            Ok(_) => Ok(made),
            Err(CatalogError::Conflict { key }) => catalog
                .read::<RegionSentinelPasswords>(PASSWORDS)
                .await?
                .map(|known| known.record)
                .ok_or(CatalogError::Conflict { key }),
            Err(e) => Err(e),
        }
    }
}
