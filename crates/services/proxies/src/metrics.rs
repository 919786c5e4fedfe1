//! A proxy's metrics. Each gateway adds one sample a minute, so `Sum` is the total, as at AWS.

use std::time::Duration;

use quorate_metrics::MetricSubject;
use quorate_proxy::{PoolStats, Proxy};

use crate::session_services::SharedProxyState;

pub(crate) async fn record(host: &SharedProxyState, proxy: &dyn Proxy) {
    let recorder = &host.site.recorder;
    let mut before = (0, Duration::ZERO);
    loop {
        let (period, left) = recorder.period();
        let [writer, readers] = proxy.usage();
        let sum =
            |figure: fn(&PoolStats) -> usize| Some((figure(&writer) + figure(&readers)) as f64);
        let borrows = writer.borrows + readers.borrows;
        let waited = writer.waited + readers.waited;
        let latency = (borrows > before.0)
            .then(|| (waited - before.1).as_micros() as f64 / (borrows - before.0) as f64);
        let figures = [
            ("ClientConnections", "Count", Some(proxy.clients() as f64)),
            ("DatabaseConnections", "Count", sum(|it| it.open)),
            (
                "DatabaseConnectionsCurrentlyBorrowed",
                "Count",
                sum(|it| it.borrowed),
            ),
            (
                "DatabaseConnectionsCurrentlySessionPinned",
                "Count",
                sum(|it| it.pinned),
            ),
            (
                "MaxDatabaseConnectionsAllowed",
                "Count",
                sum(|it| it.allowed).filter(|_| proxy.clients() > 0),
            ),
            ("DatabaseConnectionsBorrowLatency", "Microseconds", latency),
        ];
        recorder.sample(
            &[MetricSubject::new("AWS/RDS").with("ProxyName", &host.setup.borrow().name)],
            period,
            &figures,
        );
        before = (borrows, waited);
        tokio::time::sleep(left).await;
    }
}
