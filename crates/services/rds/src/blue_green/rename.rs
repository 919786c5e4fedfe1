//! The last transaction of a switchover: the green side gets the blue one's names, addresses, secret and proxies.

use std::collections::BTreeMap;
use std::mem::swap;

use quorate_control::{CatalogError, Endpoint, StoredRecord, Txn, View};

use super::{BlueGreenDatabase, BlueGreenDeployment};
use crate::clusters::model::{Cluster, MemberIdentifierIndex};
use crate::clusters::record_changes::{endpoints, member_endpoint_id, write_endpoints};
use crate::model::{Instance, id_of_cluster};
use crate::proxies::Proxy;

/// Builds the transaction that gives the green side the blue side's names. Also returns the blue side's new name.
pub(super) fn exchange(
    view: &View,
    deployment: &BlueGreenDeployment,
    blue: &BlueGreenDatabase,
    green: &BlueGreenDatabase,
) -> Result<(Txn, String), CatalogError> {
    let names = [blue.parts(view)?, vec![blue.name().to_owned()]].concat();
    let is_free = |name: String| {
        [
            view.revision_of::<Instance>(&name),
            view.revision_of::<Instance>(&id_of_cluster(&name)),
            view.revision_of::<Cluster>(&name),
            view.revision_of::<MemberIdentifierIndex>(&name),
        ]
        .iter()
        .all(Option::is_none)
    };
    let old = (1..u32::MAX)
        .map(|number| format!("-old{number}"))
        .find(|old| names.iter().all(|name| is_free(format!("{name}{old}"))))
        .expect("a region has fewer names");
    let txn = Proxy::retarget(view, Txn::new(), blue.resource_id(), green.resource_id())?;
    let old_name = format!("{}{old}", blue.name());
    let txn = match (blue, green) {
        (BlueGreenDatabase::Cluster(blue), BlueGreenDatabase::Cluster(green)) => {
            clusters(txn, deployment, blue, green, &old)
        }
        (BlueGreenDatabase::Instance(primary), BlueGreenDatabase::Instance(successor)) => {
            let mut txn = instances(view, txn, primary.clone(), successor.clone(), &old)?;
            let mut left = Vec::new();
            let mut theirs = green.replicas(view)?;
            theirs
                .iter_mut()
                .for_each(|it| it.record.source = Some(primary.id.clone()));
            for mut replica in blue.replicas(view)? {
                replica.record.source = Some(old_name.clone());
                match theirs
                    .iter()
                    .position(|it| it.id == deployment.green_name(&replica.id))
                {
                    Some(at) => txn = instances(view, txn, replica, theirs.remove(at), &old)?,
                    None => left.push(replica),
                }
            }
            left.iter()
                .chain(&theirs)
                .fold(txn, |txn, it| txn.replace(it, &it.record))
        }
        _ => unreachable!("both sides are of one kind"),
    };
    Ok((txn, old_name))
}

fn instances(
    view: &View,
    mut txn: Txn,
    mut blue: StoredRecord<Instance>,
    mut green: StoredRecord<Instance>,
    old: &str,
) -> Result<Txn, CatalogError> {
    let from = &mut blue.record;
    let to = &mut green.record;
    let old_name = format!("{}{old}", blue.id);
    swap(&mut from.endpoint, &mut to.endpoint);
    swap(&mut from.settings.port_asked, &mut to.settings.port_asked);
    swap(
        &mut from.settings.master_secret,
        &mut to.settings.master_secret,
    );
    swap(
        &mut from.pending.master_verifier,
        &mut to.pending.master_verifier,
    );
    to.settings.deletion_protection |= from.settings.deletion_protection;
    to.tags.clone_from(&from.tags);
    for (side, name) in [(&blue, &old_name), (&green, &blue.id)] {
        if let Some(endpoint) = view.read::<Endpoint>(&member_endpoint_id(&side.id))? {
            txn = txn.put(
                &member_endpoint_id(name),
                &Endpoint {
                    at: side.record.endpoint,
                    ..endpoint.record
                },
            );
        }
    }
    Ok(txn
        .replace(&blue, &green.record)
        .insert(&old_name, &blue.record)
        .remove(&green)
        .discard::<Endpoint>(&member_endpoint_id(&green.id)))
}

fn clusters(
    mut txn: Txn,
    deployment: &BlueGreenDeployment,
    blue: &StoredRecord<Cluster>,
    green: &StoredRecord<Cluster>,
    old: &str,
) -> Txn {
    let mut from = blue.record.clone();
    let mut to = green.record.clone();
    let old_name = format!("{}{old}", blue.id);
    swap(&mut from.settings.port_asked, &mut to.settings.port_asked);
    swap(
        &mut from.settings.master_secret,
        &mut to.settings.master_secret,
    );
    swap(
        &mut from.pending.master_verifier,
        &mut to.pending.master_verifier,
    );
    to.settings.deletion_protection |= from.settings.deletion_protection;
    to.tags.clone_from(&from.tags);
    for name in blue.record.members.keys() {
        let green_name = deployment.green_name(name);
        let old_name = format!("{name}{old}");
        let Some((member, successor)) = from
            .members
            .get_mut(name)
            .zip(to.members.get_mut(&green_name))
        else {
            continue;
        };
        swap(&mut member.endpoint, &mut successor.endpoint);
        successor.tags.clone_from(&member.tags);
        from.rename_member(name, &old_name);
        to.rename_member(&green_name, name);
        txn = txn
            .discard::<MemberIdentifierIndex>(&green_name)
            .put(
                name,
                &MemberIdentifierIndex {
                    cluster: to.resource_id.clone(),
                },
            )
            .insert(
                &old_name,
                &MemberIdentifierIndex {
                    cluster: from.resource_id.clone(),
                },
            );
    }
    swap(&mut from.endpoints.writer, &mut to.endpoints.writer);
    swap(&mut from.endpoints.reader, &mut to.endpoints.reader);
    from.endpoints.custom.clear();
    to.endpoints
        .custom
        .extend(blue.record.endpoints.custom.clone());
    let both = |sides: [(&str, &Cluster); 2]| {
        BTreeMap::from_iter(
            sides
                .into_iter()
                .flat_map(|(name, cluster)| endpoints(name, cluster)),
        )
    };
    let txn = txn
        .replace(blue, &to)
        .insert(&old_name, &from)
        .remove(green);
    write_endpoints(
        txn,
        &both([(&blue.id, &blue.record), (&green.id, &green.record)]),
        &both([(&blue.id, &to), (&old_name, &from)]),
    )
}
