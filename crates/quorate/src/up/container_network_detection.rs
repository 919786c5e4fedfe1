//! Whether a container has a network of its own, or shares its host's. Only the first may listen beyond loopback unasked.

use std::path::Path;

use anyhow::Context;

/// True if every interface with an IPv4 address is virtual, such as a veth. A host has a network card or a bridge.
pub(super) fn has_own_network() -> anyhow::Result<bool> {
    let all = nix::ifaddrs::getifaddrs()
        .context("cannot list the network's interfaces: set --publish to yes or no")?;
    let mut outward = all
        .filter(|interface| {
            interface.address.is_some_and(|address| {
                address
                    .as_sockaddr_in()
                    .is_some_and(|v4| !v4.ip().is_loopback())
            })
        })
        .peekable();
    Ok(outward.peek().is_some()
        && outward.all(|interface| {
            is_virtual(&Path::new("/sys/class/net").join(interface.interface_name))
        }))
}

/// Whether the interface is a veth, or the tap device of a rootless container. VLANs are linked to another interface too, but
/// have a device type or a lower interface.
fn is_virtual(interface: &Path) -> bool {
    let read = |name| std::fs::read_to_string(interface.join(name)).unwrap_or_default();
    let mut entries = std::fs::read_dir(interface).into_iter().flatten().flatten();
    let is_stacked = read("uevent").contains("DEVTYPE=")
        || entries.any(|entry| entry.file_name().as_encoded_bytes().starts_with(b"lower_"));
    let is_ethernet = read("type").trim() == "1";
    is_ethernet
        && (interface.join("tun_flags").exists()
            || (read("iflink") != read("ifindex") && !is_stacked))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cards_and_vlans_belong_to_a_host() {
        for (link, file, text, expected) in [
            ("9", "uevent", "", true),
            ("2", "tun_flags", "", true),
            ("2", "uevent", "", false),
            ("9", "uevent", "DEVTYPE=vlan", false),
            ("9", "lower_eth0", "", false),
        ] {
            let folder = tempfile::tempdir().unwrap();
            for (name, content) in [
                ("type", "1"),
                ("ifindex", "2"),
                ("iflink", link),
                (file, text),
            ] {
                std::fs::write(folder.path().join(name), content).unwrap();
            }
            assert_eq!(is_virtual(folder.path()), expected, "{link} {file} {text}");
        }
    }
}
