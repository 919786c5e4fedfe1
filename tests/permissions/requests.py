"""Builds a call of any operation from its model, with one member aimed at a tenant's resource."""

import re
from dataclasses import replace

from harness.kms import sse

from .calls import EAST, MINE, READING, REGIONS, SPARE, Call, Fresh, Ref, Trait, other, symbols
from .kinds import KINDS
from .operations import lookup, members, required, words
from .slots import CROSSING, FILTERS, ONE_OF, aims_of, slots_of
from .values import EXTRAS, VALUES, Part, sample

# Later calls could not use the resource, so the user's own is a spare one.
_DESTROYS = re.compile(
    r"Delete|Deregister|Detach|RemoveUser|Update(User|Group|Alias|Secret)$|PutSecretValue|DisableKey$"
    r"|ScheduleKeyDeletion|Re(tire|voke)Grant|\w+ShardConfiguration|IncreaseReplicaCount|UpdateStack|\w+teChangeSet"
)
_COPIES = re.compile(r"Restore(?!Secret)|Copy|Export|Create\w+ReadReplica|Start\w+Replication")
_USES_DATA = words("""
    GetRecords GetSecretValue PutSecretValue UpdateSecret secretArn ReplicationSourceIdentifier SnapshotArnsToRestore
    CreateCacheCluster.SnapshotName CreateReplicationGroup.SnapshotName CreateBlueGreenDeployment.Source
    CreateReplicationGroup.ServerlessCacheSnapshotName CreateEventSourceMapping EnableKinesisStreamingDestination
""")
_SLOW = re.compile(r"RestoreTable|ExportTable|Reboot|Failover|TestFailover|St(op|art)DB|Create\w*Snapshot")


def build(service, operation, region, member=None, aim=None):
    """The call in which `member` names `aim`. Other members that it needs name the user's resources in `region`."""
    shapes, slots = members(service, operation), slots_of(service, operation)
    needed = required(service, operation)
    choices = ONE_OF.get(operation, ())
    if choices and member not in choices:
        needed.append(choices[0])
    arguments = {}
    for name in dict.fromkeys([*needed, member] if member else needed):
        if name in slots:
            is_destroyed = name == next(iter(slots)) and _DESTROYS.match(operation)
            value = _symbol(slots[name], region, aim if name == member else None, is_destroyed)
            arguments[name] = [value] if shapes[name].type_name == "list" else value
        else:
            arguments[name] = lookup(VALUES, service, operation, name) or sample(shapes[name])
    extras = EXTRAS.get(service, {})
    arguments |= extras.get(f"{operation}.{member}", extras.get(operation, {}))
    named = {ref.kind: ref for ref in symbols(arguments) if isinstance(ref, Ref)}
    for name, value in arguments.items():
        if isinstance(value, Part):
            own = Ref(value.kind, MINE, KINDS[value.kind].regions[0])
            arguments[name] = named.get(value.kind, own).spelled(value.spelling)
    return Call(service, operation, region, arguments, aim, _traits(operation, member, slots.get(member), arguments))


def _symbol(slot, region, aim, is_destroyed):
    if aim and aim.tenant != MINE:
        return aim
    if slot.is_new:
        return Fresh(slot.kinds[0])
    own = aim or Ref(slot.kinds[0], MINE, region, slot.spellings[0])
    return replace(own, kind=slot.kinds[0], tenant=SPARE) if is_destroyed else own


def _traits(operation, member, slot, arguments):
    made = [it.kind for it in symbols(arguments) if isinstance(it, Fresh) or it.tenant == SPARE]
    applies = {
        Trait.READS: operation.startswith(READING),
        Trait.FILTERS: {operation, f"{operation}.{member}"} & FILTERS,
        Trait.USES_DATA: slot and not slot.is_new and _uses_data(operation, member),
        Trait.SLOW: _SLOW.match(operation) or any(kind in KINDS and KINDS[kind].is_slow for kind in made),
    }
    return Trait(sum(trait.value for trait, holds in applies.items() if holds))


def draw(rng, tenant, service, operation):
    """A call with a random member, kind, spelling and region."""
    aims = aims_of(service, operation)
    if not aims:
        return build(service, operation, rng.choice(REGIONS))
    needed = [*required(service, operation), *ONE_OF.get(operation, ())]
    main = [*needed, *sources(service, operation)]
    weights = [6 if member in main and not slot.is_new else 1 for member, slot in aims.items()]
    ((member, slot),) = rng.choices(list(aims.items()), weights)
    kind = rng.choice([slot.kinds[0], *slot.kinds])
    spelling = rng.choice([slot.spellings[0], rng.choice(slot.spellings)])
    region = home = rng.choice(KINDS[kind].regions)
    crosses = bool({member, f"{operation}.{member}"} & CROSSING)
    # To other services, a key of another region is a foreign key, which gates nothing.
    can_cross = {"arn", "backups", "iterator"} & set(slot.spellings) and (kind != "key" or service == "kms")
    if can_cross and rng.random() < (0.6 if crosses else 0.1):
        region, spelling = other(home), "arn" if "arn" in slot.spellings else spelling
    call = build(service, operation, region, member, Ref(kind, tenant, home, spelling))
    if any(isinstance(it, Ref) and it.region not in KINDS[it.kind].regions for it in symbols(call.arguments)):
        call = build(service, operation, EAST, member, Ref(kind, tenant, EAST, spelling))
    if call.region != call.aim.region and not crosses:
        call = replace(call, traits=call.traits | Trait.MISDIRECTED)
    return _with_key(rng, call) if KINDS[kind].is_encrypted and not slot.is_new else call


def _with_key(rng, call):
    """Often puts a copy under the user's own key, or under none."""
    shapes, key = members(call.service, call.operation), Ref("key", MINE, call.region, "arn")
    makes_copy = Trait.USES_DATA in call.traits or call.operation.endswith("Snapshot")
    if not makes_copy or rng.random() < (0.5 if call.region == call.aim.region else 0.1):
        return call
    offers = {
        "KmsKeyId": key,
        "SSESpecificationOverride": rng.choice([{"Enabled": False}, sse(key)]),
    }
    added = {name: value for name, value in offers.items() if name in shapes}
    return replace(call, arguments=call.arguments | added, traits=call.traits | Trait.USES_DATA) if added else call


def sources(service, operation):
    """The members whose resource's data an operation reads or copies."""
    aims = aims_of(service, operation).items()
    holders = [member for member, slot in aims if KINDS[slot.kinds[0]].is_encrypted and not slot.is_new]
    return [member for member in holders if _uses_data(operation, member)]


def _uses_data(operation, member):
    return bool(_COPIES.match(operation) or {operation, member, f"{operation}.{member}"} & _USES_DATA)
