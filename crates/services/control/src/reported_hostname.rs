//! The host that the API reports for endpoints.

/// How a gateway chooses the host that it reports for endpoints.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum EndpointHostPolicy {
    /// The API reports the endpoint's own DNS name or IP address.
    #[default]
    Own,
    /// A fixed host name that resolves to all gateways.
    Fixed(String),
    /// The API reports the host name by which the client reached it. A container has a different one on each of its networks.
    Called,
}

impl EndpointHostPolicy {
    /// The host to report; none to use the endpoint's own name or address. `called` is the request's `Host` header.
    #[must_use]
    pub fn choose(&self, at: crate::EndpointAddress, called: Option<&str>) -> Option<String> {
        match self {
            EndpointHostPolicy::Fixed(name) if at.host.is_none() => Some(name.clone()),
            EndpointHostPolicy::Called => {
                let with_port = called?
                    .rsplit_once(':')
                    .filter(|(_, port)| port.parse::<u16>().is_ok());
                let host = with_port
                    .map_or(called?, |(host, _)| host)
                    .trim_matches(['[', ']']);
                // MySQL's clients take `localhost` for a Unix socket.
                Some(String::from(if host == "localhost" {
                    "127.0.0.1"
                } else {
                    host
                }))
            }
            _ => None,
        }
    }
}
