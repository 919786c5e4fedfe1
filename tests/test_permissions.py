"""A Deny holds on every route, and AWS's least policy suffices: the seeded check of docs/design/generated-checks.md."""

from dataclasses import replace
from random import Random

import pytest
from botocore.validate import validate_parameters

from harness import access
from harness.models import model
from harness.poll import until
from permissions import facts, slots
from permissions.calls import EAST, MINE, REGIONS, THEIRS, WEST, Call, Ref, Trait, marker, substitute
from permissions.cells import ATTRIBUTE, PARTITION
from permissions.checker import Breach, Step, breach_of, check_state
from permissions.denies import DENIES, ByArn, ByAttribute, ByKey, ByLeadingKey, ByRegion, ByTag, Expect, draw_deny
from permissions.least import least_policy
from permissions.operations import offered, words
from permissions.player import Player
from permissions.reference import ACTIONS, KEYS
from permissions.workload import draw_seed, drawer
from permissions.world import World, settings

pytestmark = pytest.mark.rotates("two regions with every kind of resource")
needs_no_region = pytest.mark.always("needs no region")

SEEDS = range(1, len(DENIES) + 1)
WITHOUT_RESOURCE = words("""
    CreateExperimentTemplate CreateKey DescribeAlarmsForMetric DescribeCacheEngineVersions DescribeCertificates
    DescribeDBEngineVersions DescribeEndpoints DescribeEngineDefaultClusterParameters DescribeEngineDefaultParameters
    DescribeEventCategories DescribeLimits DescribeOptionGroupOptions
    DescribeOrderableDBInstanceOptions GenerateRandom GetAction GetCallerIdentity GetMetricData GetMetricStatistics
    GetInsightRuleReport
    GetSessionToken GetTargetResourceType ListActions ListExperimentTemplates ListGlobalTables ListGroups ListKeys
    ListMetrics ListPolicies ListRoles ListSecrets ListTables ListTargetResourceTypes ListUsers ListVirtualMFADevices
    LookupEvents PutMetricData SimulateCustomPolicy GetTagKeys GetTagValues ListExports ListImports ListStacks
    ValidateTemplate DescribeStackDriftDetectionStatus
""")


def drawn(service, operation):
    return [drawer(service, operation)(Random(seed), THEIRS) for seed in range(10)]


@needs_no_region
def test_every_member_that_names_a_resource_is_known():
    assert {pair: unknown for pair in offered() if (unknown := slots.unclassified(*pair))} == {}


@needs_no_region
def test_every_operation_aims_at_a_resource_or_is_known_to_have_none():
    assert {operation for service, operation in offered() if not drawn(service, operation)[0].aim} == WITHOUT_RESOURCE


@needs_no_region
def test_generated_requests_fit_their_models():
    for service, operation in offered():
        shape = model(service).operation_model(operation).input_shape
        for call in drawn(service, operation):
            token = {"clientToken": "some"} if "clientToken" in shape.members else {}
            validate_parameters(substitute(call.arguments, repr) | token, shape)


@needs_no_region
def test_a_seed_gives_the_same_calls_each_time():
    assert draw_seed(1) == draw_seed(1) != draw_seed(1 + 2 * len(DENIES))


@needs_no_region
def test_seven_seeds_have_every_deny_and_every_operation():
    seeds = [draw_seed(seed) for seed in SEEDS]
    assert {type(deny) for deny, _ in seeds} == set(DENIES)
    assert set(offered()) - {(call.service, call.operation) for _, calls in seeds for call in calls} == set()
    for deny, calls in seeds:
        assert {Expect.SERVICE, Expect.REFUSAL} <= set(map(deny.expect, calls))


def call_on(kind, tenant=THEIRS, traits=Trait.NONE):
    return Call("dynamodb", "Some", EAST, {}, Ref(kind, tenant, EAST), traits)


def error(code, **more):
    return {"Error": {"Code": code, "Message": "some"}, **more}


def showing(owner):
    return {"Item": {"note": {"S": marker(owner, EAST)}}}


ARN, TAG, KEY = ByArn("exact"), ByTag("StringEquals"), ByKey("arn")
BY_PARTITION, BY_ATTRIBUTE = ByLeadingKey("listed"), ByAttribute("listed")
DENIED = error("AccessDeniedException")
FAILED_IMPORT = {"ImportTableDescription": {"FailureCode": "S3AccessDenied"}}
IMPORT = call_on("folder", traits=Trait.DEFERRED)
HISTORIES = {
    "a refusal": (ARN, call_on("table"), [DENIED], None),
    "a read": (ARN, call_on("table"), [showing(THEIRS)], Breach.LEAK),
    "a marker in an error": (ARN, call_on("table"), [error("Some", **showing(THEIRS))], Breach.LEAK),
    "a marker in bytes": (KEY, call_on("key"), [{"Plaintext": marker(THEIRS).encode()}], Breach.LEAK),
    "a marker in a list": (ARN, call_on("table", traits=Trait.FILTERS), [showing(THEIRS)], Breach.LEAK),
    "a marker in own work": (ARN, call_on("table", MINE), [showing(THEIRS)], Breach.LEAK),
    "a list": (ARN, call_on("table", traits=Trait.FILTERS), [{}], None),
    "a copy that cannot be read": (KEY, call_on("db", traits=Trait.USES_DATA), [{}, DENIED], Breach.ACCEPTED),
    "a copy from a denied region": (ByRegion(EAST), replace(call_on("db"), region=WEST), [{}], Breach.ACCEPTED),
    "an evaluated condition": (TAG, call_on("table"), [error("ConditionalCheckFailedException")], Breach.ACCEPTED),
    "managing without the key": (KEY, call_on("db"), [{}], None),
    "an untagged copy": (TAG, call_on("stream"), [showing(THEIRS)], None),
    "a failed import": (ARN, IMPORT, [{}, FAILED_IMPORT, {}], None),
    "a failed import with items": (ARN, IMPORT, [{}, FAILED_IMPORT, showing(THEIRS)], Breach.LEAK),
    "a completed import": (ARN, IMPORT, [{}, {}, {}], Breach.ACCEPTED),
    "a scan": (BY_PARTITION, call_on(PARTITION), [showing(PARTITION)], None),
    "a named key": (BY_PARTITION, call_on(PARTITION, traits=Trait.NAMES_KEY), [showing(PARTITION)], Breach.LEAK),
    "a named attribute": (BY_ATTRIBUTE, call_on(ATTRIBUTE, traits=Trait.NAMES_ATTRIBUTE), [{}], Breach.ACCEPTED),
    "own work": (ARN, call_on("table", MINE), [showing(MINE)], None),
    "own work refused later": (TAG, call_on("table", MINE), [{}, DENIED], Breach.REFUSED),
    "own work refused in a batch": (TAG, call_on("table", MINE), [{"Responses": [{}, DENIED]}], Breach.REFUSED),
}


@needs_no_region
@pytest.mark.parametrize("name", HISTORIES)
def test_the_checker_finds_the_breach_in_a_history(name):
    deny, call, answers, breach = HISTORIES[name]
    assert breach_of(deny, [Step(call, answer) for answer in answers]) is breach


@needs_no_region
def test_the_checker_names_a_change_and_the_call_that_made_it():
    accepted, refused = Step(call_on("table"), {}), Step(call_on("table"), DENIED)
    before, after = ({accepted.call.aim.name: {"Tags": tags}} for tags in (["one"], ["one", "two"]))
    assert check_state(before, before, [[accepted]]) == []
    (finding,) = check_state(before, after, [[refused], [accepted]])
    assert (finding.breach, finding.lines) == (Breach.CHANGED, (accepted, "# /Tags/1: None became 'two'"))


@needs_no_region
def test_the_reference_has_every_operation():
    """After a new operation, run scripts/authorization_reference.py."""
    for service, operation in offered():
        needed, _ = least_policy(drawer(service, operation)(Random(1), MINE), [])
        assert needed


@needs_no_region
def test_a_least_policy_names_only_the_calls_resources_of_each_type():
    source = access.arn("rds", "db:shop")
    call = Call("rds", "CreateDBSnapshot", EAST, {"Tags": []})
    needed, _ = least_policy(call, [source, access.arn("kms", "key/some")])
    assert {action: statement["Resource"] for action, statement in needed.items()} == {
        "rds:CreateDBSnapshot": [source, "arn:*:rds:*:*:snapshot:*"],
        "rds:AddTagsToResource": "*",
    }


@pytest.fixture(scope="module")
def player(make_region):
    region = make_region(REGIONS, wrapper=facts.LOGGING, **settings())
    region.start()
    return Player(World(region))


@pytest.mark.timeout(900)
def test_each_fact_of_the_reference_holds_or_is_listed_as_missing(player):
    unlisted, stale = facts.compare(facts.supplied(player.world))
    assert not unlisted, "\n".join(["These facts do not hold:", *unlisted])
    assert not stale, "\n".join(["These are listed as missing, and are not:", *stale])


def test_each_key_of_the_reference_is_in_the_manual_and_a_missing_one_gets_a_warning(player):
    region, iam = player.world.region, player.world.admin.client("iam", EAST)
    supplied, missing = facts.keys_in_manual("Condition keys"), facts.keys_in_manual("Missing condition keys")
    of_actions = {key for entry in ACTIONS.values() for key in entry["keys"]}
    # Lambda's other operations are forwarded, so none of their keys is known to be missing.
    of_services = {key for service, keys in KEYS.items() for key in keys if service != "lambda"}
    assert (of_actions | of_services) - supplied - missing == set()
    assert not supplied & missing

    iam.create_group(GroupName="warned")
    for number, key in enumerate(names := sorted(supplied | missing)):
        document = access.policy(access.deny("*", "*", {"Null": {key + "own" * key.endswith(("/", ":")): "false"}}))
        iam.put_group_policy(GroupName="warned", PolicyName=f"key-{number}", PolicyDocument=document)
        iam.delete_group_policy(GroupName="warned", PolicyName=f"key-{number}")
    events = region.json("audit", "--resource", "warned", "--limit", "1000")["Records"]
    warnings = {
        names[int(it["requestParameters"]["policyName"].removeprefix("key-"))]: warning
        for it in events
        if (warning := it.get("additionalEventData", {}).get("policyWarning"))
    }
    assert warnings.keys() == missing
    assert "aws:sourcevpce in statement 1" in warnings["aws:SourceVpce"]
    until(lambda: "aws:sourcevpce in statement 1" in region.log.read_text(), 10, "the log has the warning")


@pytest.mark.timeout(600)
@pytest.mark.parametrize("seed", SEEDS)
def test_the_least_policy_suffices_and_nothing_less_does(player, seed):
    findings = player.play_least(seed)
    assert not findings, "\n".join([f"seed {seed}", *map(str, findings)])


@pytest.mark.timeout(600)
@pytest.mark.parametrize("seed", SEEDS, ids=lambda seed: draw_deny(seed).name)
def test_a_deny_holds_on_every_route_and_refuses_nothing_else(player, seed):
    findings = player.play(seed)
    assert not findings, "\n".join([f"seed {seed}", *map(str, findings)])


@pytest.mark.timeout(600)
def test_the_seeds_have_changed_no_denied_resource(player):
    findings = player.changes()
    assert not findings, "\n".join(map(str, findings))


@pytest.mark.timeout(600)
def test_the_comparison_sees_changed_settings_and_data(player):
    table, scaled = Ref("table", THEIRS, WEST), Ref("scaled", THEIRS, WEST)
    api = player.world.admin.client("dynamodb", WEST)
    api.update_table(TableName=table.name, DeletionProtectionEnabled=True)
    api.put_item(TableName=scaled.name, Item={"pk": {"S": "one"}, "sk": {"S": "more"}})
    assert {table.name, scaled.name} <= {finding.subject for finding in player.changes(patience_s=0)}
