//! Probes a proxy's targets by logging in, for `TargetHealth`.

use std::net::SocketAddr;
use std::time::Duration;

use quorate_proxy::Proxy;
use quorate_rds::proxies::ProxyTargetHealth;
use tokio::sync::watch;

use crate::accounts::FetchedProxyCredentials;
use crate::session_services::SharedProxyState;

const WELL_EVERY: Duration = Duration::from_secs(60);
const UNWELL_EVERY: Duration = Duration::from_secs(3);

/// Probes the target's health, and again whenever the proxy, its database or its secrets change.
pub(crate) async fn follow(
    host: &SharedProxyState,
    proxy: &dyn Proxy,
    health: &watch::Sender<Option<ProxyTargetHealth>>,
) {
    let mut setups = host.setup.subscribe();
    let mut secrets = host.secrets.subscribe();
    loop {
        let setup = setups.borrow_and_update().clone();
        let known = secrets.borrow_and_update().clone();
        if let Some((database, server)) =
            setup.database.as_ref().zip(setup.routes[0].targets.first())
            && !known.0.is_empty()
        {
            tokio::select! {
                found = probe(proxy, *server, &known, &database.resource_id) => drop(health.send_replace(Some(found))),
                _ = setups.changed() => continue,
            }
        }
        let is_well = health
            .borrow()
            .as_ref()
            .is_some_and(|it| it.reason.is_none());
        // Do not keep probing a healthy serverless cluster: the logins would keep it from pausing.
        let repeats = !is_well || !setup.database.is_some_and(|it| it.pauses);
        tokio::select! {
            _ = setups.changed() => {}
            _ = secrets.changed() => {}
            () = tokio::time::sleep(if is_well { WELL_EVERY } else { UNWELL_EVERY }), if repeats => {}
        }
    }
}

/// Tries to log in to a server. One user who can log in makes the target available.
async fn probe(
    proxy: &dyn Proxy,
    server: SocketAddr,
    secrets: &FetchedProxyCredentials,
    database: &str,
) -> ProxyTargetHealth {
    let mut reason = Some("AUTH_FAILURE");
    let mut description = None;
    for (arn, secret) in &secrets.0 {
        match secret {
            Err(why) => description = Some(format!("The secret {arn} cannot be used: {why}")),
            Ok(_) if reason.is_none() => {}
            Ok((user, _)) => match proxy.probe(server, user).await {
                Ok(()) => reason = None,
                Err(failure) => {
                    reason = Some(if failure.is_refused_login() {
                        "AUTH_FAILURE"
                    } else {
                        "CONNECTION_FAILED"
                    });
                    description = Some(format!("The login of {user} failed: {failure}"));
                }
            },
        }
    }
    ProxyTargetHealth {
        database: database.to_owned(),
        reason: reason.map(str::to_owned),
        description,
    }
}
