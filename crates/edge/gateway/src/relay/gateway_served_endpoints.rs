//! Endpoints that the gateway serves itself instead of relaying, such as those of DB proxies.

use std::io;
use std::net::TcpStream;

use quorate_base::{BoxedFuture, RegionName};

/// Serves some database endpoints inside the gateway, such as those of DB proxies, instead of relaying them. The relay still
/// accepts their connections, and limits their number.
pub trait InGatewayEndpointHandler: Send + Sync {
    /// Whether the gateway itself serves this endpoint, instead of relaying it.
    fn serves(&self, endpoint_id: &str) -> bool;

    /// The error for a client that exceeds the endpoint's connection limit, in that endpoint's protocol.
    fn too_many_clients(&self, endpoint_id: &str, region: &RegionName) -> Vec<u8>;

    /// Serves a client. The future is dropped when the endpoint goes.
    fn serve<'a>(
        &'a self,
        endpoint_id: &'a str,
        region: &'a RegionName,
        client: TcpStream,
    ) -> BoxedFuture<'a, io::Result<()>>;
}
