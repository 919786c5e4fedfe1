//! The connection that streams an external source's binlog.

use std::time::Duration;

use futures_util::StreamExt;
use mysql_async::binlog::events::Event;
use mysql_async::prelude::Queryable;
use mysql_async::{BinlogStream, BinlogStreamRequest, Conn, OptsBuilder, Sid, SslOpts};
use tokio::time::timeout;

use super::settings_tables::{ExternalSourceSettings, quoted};
use super::stop_reason::ExternalReplicationStopReason;
use crate::flavour::Flavour;
use crate::gtid_set::GtidSet;

const CONNECT_MAX: Duration = Duration::from_secs(10);
/// The engines' default timeout for a silent source.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// The largest binlog event that MySQL or MariaDB sends.
const EVENT_BYTES_MAX: usize = 1 << 30;
/// Requests a heartbeat twice a second, and MariaDB's native GTID events.
const WISHES: &str = "SET @master_heartbeat_period = 500000000, @source_heartbeat_period = 500000000, \
    @mariadb_slave_capability = 4";

pub(super) struct ExternalSourceBinlogStream(BinlogStream);

impl ExternalSourceBinlogStream {
    /// Requests the binlog from the recorded position, as the replica with this server id.
    pub(super) async fn open(
        order: &ExternalSourceSettings,
        flavour: Flavour,
        follower: u32,
        own_tls: Option<SslOpts>,
    ) -> Result<ExternalSourceBinlogStream, ExternalReplicationStopReason> {
        let opened = timeout(CONNECT_MAX, ask(order, flavour, follower, own_tls)).await;
        opened
            .map_err(ExternalReplicationStopReason::unreachable)?
            .map(ExternalSourceBinlogStream)
    }

    pub(super) async fn next(&mut self) -> Result<Event, ExternalReplicationStopReason> {
        let next = timeout(SILENCE_MAX, self.0.next())
            .await
            .map_err(ExternalReplicationStopReason::unreachable)?;
        let next = next.ok_or_else(|| {
            ExternalReplicationStopReason::unreachable("it has closed the connection")
        })?;
        next.map_err(ExternalReplicationStopReason::of_source)
    }
}

async fn ask(
    order: &ExternalSourceSettings,
    flavour: Flavour,
    follower: u32,
    own_tls: Option<SslOpts>,
) -> Result<BinlogStream, ExternalReplicationStopReason> {
    // As at AWS, the connection is encrypted and the certificate is not checked: the procedures take no CA certificate.
    let tls = SslOpts::default()
        .with_danger_accept_invalid_certs(true)
        .with_danger_skip_domain_validation(true);
    let options = OptsBuilder::default()
        .ip_or_hostname(&order.host)
        .tcp_port(order.port)
        .user(Some(&order.user))
        .pass(Some(&order.password))
        .prefer_socket(false)
        .max_allowed_packet(Some(EVENT_BYTES_MAX))
        .ssl_opts(own_tls.or(order.tls.then_some(tls)));
    let mut source = Conn::new(options)
        .await
        .map_err(ExternalReplicationStopReason::of_source)?;
    let reported = source
        .query_first("SELECT VERSION(), @@GLOBAL.server_id")
        .await;
    let (version, id): (String, u32) = reported
        .map_err(ExternalReplicationStopReason::of_source)?
        .unwrap_or_default();
    if id == follower {
        return Err(ExternalReplicationStopReason::fatal(
            "The source is this server itself",
        ));
    }
    if version.contains("MariaDB") != (flavour == Flavour::Mariadb) {
        return Err(ExternalReplicationStopReason::fatal(format!(
            "The source has version {version}, and MySQL and MariaDB cannot read each other's logs. Use an instance of \
             the source's engine: add that engine with `quorate engine add`"
        )));
    }
    source
        .query_drop(WISHES)
        .await
        .map_err(ExternalReplicationStopReason::of_source)?;
    let request = BinlogStreamRequest::new(follower);
    let place = &order.place;
    let request = match (&place.gtids, flavour) {
        (None, _) => request
            .with_filename(place.file.as_bytes())
            .with_pos(place.position),
        (Some(gtids), Flavour::Mariadb) => {
            let from = format!("SET @slave_connect_state = {}", quoted(gtids));
            source
                .query_drop(from)
                .await
                .map_err(ExternalReplicationStopReason::of_source)?;
            request
        }
        (Some(gtids), Flavour::Mysql) => {
            let gtids = GtidSet::parse(gtids).to_string();
            let servers: Result<Vec<Sid<'_>>, _> =
                gtids.split_terminator(',').map(str::parse).collect();
            request.with_gtid().with_gtid_set(
                servers.map_err(|e| ExternalReplicationStopReason::fatal(e.to_string()))?,
            )
        }
    };
    source
        .get_binlog_stream(request)
        .await
        .map_err(ExternalReplicationStopReason::of_source)
}
