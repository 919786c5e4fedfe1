//! The user database that an engine sees.
//!
//! PostgreSQL's tools ask for the name of the account that they run as, and its server for that of each local client. An unpacked
//! image has neither user, so it gets both from the host.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use nix::unistd::{Group, User};

use crate::confine::user_ids;

/// Writes `passwd` and `group` to `folder`: those of the container image, with the host's accounts in place of those with the same
/// name or id.
pub(super) fn write(image: &Path, folder: &Path, ids: &[(u32, u32)]) -> io::Result<()> {
    let mut users = Vec::new();
    let mut groups = Vec::new();
    for &(uid, gid) in ids {
        let name = if user_ids::IDS.contains(&uid) {
            user_ids::name(uid)
        } else if let Some(user) = User::from_uid(uid.into())? {
            user.name
        } else {
            continue;
        };
        users.push(format!(
            "{name}:x:{uid}:{gid}::/nonexistent:/usr/sbin/nologin"
        ));
        let group = Group::from_gid(gid.into())?.map_or_else(|| name.clone(), |group| group.name);
        groups.push(format!("{group}:x:{gid}:"));
    }
    for (name, own) in [("passwd", users), ("group", groups)] {
        // A container image may lack the file. The host's entries are then the only ones.
        let theirs = fs::read_to_string(image.join("etc").join(name)).unwrap_or_default();
        let file = folder.join(name);
        fs::write(&file, merge(&own, &theirs))?;
        fs::set_permissions(&file, fs::Permissions::from_mode(0o644))?;
    }
    Ok(())
}

fn merge(own: &[String], theirs: &str) -> String {
    let name = |line: &str| line.split(':').next().map(str::to_owned);
    let number = |line: &str| line.split(':').nth(2).map(str::to_owned);
    let is_free = |line: &&str| {
        let clashes = |ours: &String| name(ours) == name(line) || number(ours) == number(line);
        !own.iter().any(clashes)
    };
    let all = own.iter().map(String::as_str);
    let all = all.chain(theirs.lines().filter(is_free));
    all.flat_map(|line| [line, "\n"]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hosts_accounts_replace_those_of_the_same_name_or_number() {
        let own = [String::from("quorate:x:999:990::/nonexistent:/none")];
        let theirs = "root:x:0:0:root:/root:/bin/bash\nredis:x:999:999::/home/redis:/bin/sh\nquorate:x:7:7::/:/bin/sh\n";
        assert_eq!(
            merge(&own, theirs),
            "quorate:x:999:990::/nonexistent:/none\nroot:x:0:0:root:/root:/bin/bash\n"
        );
        assert_eq!(merge(&own, ""), format!("{}\n", own[0]));
    }
}
