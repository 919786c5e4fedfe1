"""The rules, errors and permissions of the API of DB proxies. No client connects."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import raw
from harness.access import User, allow, arn, denied, deny, policy
from harness.aurora import Clusters
from harness.aws import MASTER, PASSWORD, client, error_of
from harness.proxies import ROLE, SUBNETS, credentials

pytestmark = pytest.mark.rotates("details of an API, beyond the main path")

OWN = {"DBProxyName": "own"}
GROUP = {**OWN, "TargetGroupName": "default"}
TAGS = [{"Key": "team", "Value": "shop"}]
SOME_SECRET = arn("secretsmanager", "secret:some-AbCdEf")


@pytest.fixture(scope="module")
def usual(region):
    secret = client(region, "secretsmanager").create_secret(Name="login", SecretString=credentials())["ARN"]
    return {"EngineFamily": "POSTGRESQL", "Auth": [{"SecretArn": secret}], "RoleArn": ROLE, "VpcSubnetIds": SUBNETS}


@pytest.fixture
def api(region, usual):
    """A client of a region whose only proxy is `own`."""
    api = client(region, parameter_validation=False)
    api.create_db_proxy(**OWN, **usual, Tags=TAGS)
    yield api
    for found in api.describe_db_proxies()["DBProxies"]:
        api.delete_db_proxy(DBProxyName=found["DBProxyName"])


def code(call, **arguments):
    return error_of(call, **arguments)[0]


def proxy(api):
    (found,) = api.describe_db_proxies()["DBProxies"]
    return found


def group(api):
    (found,) = api.describe_db_proxy_target_groups(**OWN)["TargetGroups"]
    return found


def endpoint(name, of="own"):
    return {"DBProxyName": of, "DBProxyEndpointName": name, "VpcSubnetIds": SUBNETS}


def test_a_new_proxy_has_the_defaults_of_aws(api):
    assert {"RequireTLS": False, "IdleClientTimeout": 1800, "DebugLogging": False}.items() <= proxy(api).items()
    assert group(api)["ConnectionPoolConfig"] == {
        "MaxConnectionsPercent": 100,
        "MaxIdleConnectionsPercent": 50,
        "ConnectionBorrowTimeout": 120,
        "SessionPinningFilters": [],
    }
    (only,) = api.describe_db_proxy_endpoints(**OWN)["DBProxyEndpoints"]
    assert (only["IsDefault"], only["Endpoint"]) == (True, proxy(api)["Endpoint"])


@pytest.mark.parametrize(
    ("wrong", "named"),
    [
        ({"DBProxyName": "two--hyphens"}, "DBProxyName"),
        ({"EngineFamily": "SQLSERVER"}, "EngineFamily"),
        ({"RoleArn": "proxy"}, "RoleArn"),
        ({"VpcSubnetIds": SUBNETS[:1]}, "two subnets"),
        ({"IdleClientTimeout": 0}, "IdleClientTimeout"),
        ({"IdleClientTimeout": 28_801}, "IdleClientTimeout"),
        ({"Auth": []}, "Auth"),
        ({"Auth": [{"SecretArn": SOME_SECRET}] * 201}, "200 secrets"),
        ({"Auth": [{"SecretArn": "login"}]}, "SecretArn"),
        ({"Auth": [{"SecretArn": SOME_SECRET.replace("us-east", "eu-west")}]}, "this region"),
        ({"Auth": [{"SecretArn": SOME_SECRET, "IAMAuth": "ENABLED"}]}, "IAMAuth"),
        ({"Auth": [{"SecretArn": SOME_SECRET, "ClientPasswordAuthType": "MYSQL_NATIVE_PASSWORD"}]}, "POSTGRES_MD5"),
    ],
)
def test_a_wrong_value_is_named_and_creates_nothing(api, usual, wrong, named):
    found, status, sentence = error_of(api.create_db_proxy, **{"DBProxyName": "other", **usual, **wrong})
    assert (found, status) == ("InvalidParameterValue", 400) and named in sentence
    assert proxy(api)["DBProxyName"] == "own"


@pytest.mark.parametrize(
    "wrong",
    [
        {"MaxConnectionsPercent": 0},
        {"MaxConnectionsPercent": 101},
        {"MaxConnectionsPercent": 10, "MaxIdleConnectionsPercent": 11},
        {"ConnectionBorrowTimeout": -1},
        {"SessionPinningFilters": ["ALL"]},
        {"InitQuery": "x" * 20_000},
    ],
)
def test_a_wrong_setting_of_the_pool_changes_nothing(api, wrong):
    before = group(api)
    assert code(api.modify_db_proxy_target_group, **GROUP, ConnectionPoolConfig=wrong) == "InvalidParameterValue"
    assert group(api) == before


def test_each_missing_resource_has_its_own_error(api):
    for call in (api.describe_db_proxies, api.modify_db_proxy, api.delete_db_proxy, api.describe_db_proxy_targets):
        assert error_of(call, DBProxyName="absent")[:2] == ("DBProxyNotFoundFault", 404)
    for call in (api.describe_db_proxy_endpoints, api.modify_db_proxy_endpoint, api.delete_db_proxy_endpoint):
        assert code(call, DBProxyEndpointName="absent") == "DBProxyEndpointNotFoundFault"
    assert code(api.describe_db_proxy_targets, **OWN, TargetGroupName="absent") == "DBProxyTargetGroupNotFoundFault"
    assert code(api.register_db_proxy_targets, **OWN, DBInstanceIdentifiers=["absent"]) == "DBInstanceNotFound"
    assert code(api.register_db_proxy_targets, **OWN, DBClusterIdentifiers=["absent"]) == "DBClusterNotFoundFault"
    assert code(api.deregister_db_proxy_targets, **OWN, DBInstanceIdentifiers=["a"]) == "DBProxyTargetNotFoundFault"


def test_names_are_unique_in_a_region_whatever_their_case(api, usual):
    api.create_db_proxy(DBProxyName="other", **usual)
    api.create_db_proxy_endpoint(**endpoint("more"))
    assert code(api.create_db_proxy, DBProxyName="OWN", **usual) == "DBProxyAlreadyExistsFault"
    assert code(api.modify_db_proxy, **OWN, NewDBProxyName="Other") == "DBProxyAlreadyExistsFault"
    assert code(api.create_db_proxy_endpoint, **endpoint("More", "other")) == "DBProxyEndpointAlreadyExistsFault"
    api.delete_db_proxy(**OWN)
    api.create_db_proxy_endpoint(**endpoint("more", "other"))


def test_a_renamed_proxy_keeps_its_arn_and_settings(api):
    before = api.modify_db_proxy(**OWN, RequireTLS=True, IdleClientTimeout=60)["DBProxy"]
    api.modify_db_proxy(**OWN, NewDBProxyName="renamed")
    assert {name for name, value in proxy(api).items() if value != before[name]} - {"UpdatedDate"} == {"DBProxyName"}


def test_a_proxy_has_its_default_endpoint_and_twenty_more(api):
    assert code(api.delete_db_proxy_endpoint, DBProxyEndpointName="default") == "InvalidParameterValue"
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda number: api.create_db_proxy_endpoint(**endpoint(f"e{number}")), range(20)))
    assert code(api.create_db_proxy_endpoint, **endpoint("more")) == "DBProxyEndpointQuotaExceededFault"
    pages = list(api.get_paginator("describe_db_proxy_endpoints").paginate(MaxRecords=20))
    assert (len(pages), len({it["Endpoint"] for page in pages for it in page["DBProxyEndpoints"]})) == (2, 21)


def test_a_proxy_its_group_and_its_endpoints_have_separate_tags(api):
    more = api.create_db_proxy_endpoint(**endpoint("more"), Tags=TAGS)["DBProxyEndpoint"]
    arns = [proxy(api)["DBProxyArn"], group(api)["TargetGroupArn"], more["DBProxyEndpointArn"]]
    api.remove_tags_from_resource(ResourceName=arns[0], TagKeys=["team"])
    assert [api.list_tags_for_resource(ResourceName=it)["TagList"] for it in arns] == [[], [], TAGS]


def test_a_proxy_has_one_target_of_its_family_until_that_is_deleted(region, api, usual):
    cluster, target = {"DBClusterIdentifier": "shop"}, {"DBClusterIdentifiers": ["shop"]}
    creation = {**cluster, "Engine": Clusters.ENGINE, "MasterUsername": MASTER, "MasterUserPassword": PASSWORD}
    api.create_db_cluster(**creation)
    api.create_db_proxy(DBProxyName="other", **usual | {"EngineFamily": "MYSQL"})
    register = api.register_db_proxy_targets
    assert "engine family" in error_of(register, DBProxyName="other", **target)[2]
    assert (
        code(register, **OWN)
        == code(register, **OWN, **target, DBInstanceIdentifiers=["a"])
        == "InvalidParameterCombination"
    )
    assert [it["Type"] for it in register(**OWN, **target)["DBProxyTargets"]] == ["TRACKED_CLUSTER"]
    # Unlike botocore, the Go SDK of Terraform fails without this element.
    form = f"Action=DeregisterDBProxyTargets&Version={raw.VERSION}&DBProxyName=own&DBClusterIdentifiers.member.1=shop"
    assert "<DeregisterDBProxyTargetsResult" in raw.post(region, form).body
    register(**OWN, **target)
    assert code(register, **OWN, **target) == "DBProxyTargetAlreadyRegisteredFault"
    Clusters(region).wait("shop", lambda found: found["Status"] == "available", "available")
    Clusters(region).delete("shop")
    api.create_db_cluster(**creation)
    assert api.describe_db_proxy_targets(**OWN)["Targets"] == []


def test_giving_a_proxy_a_secret_needs_the_secret_and_the_role(region, api, usual):
    reads, passes = allow("secretsmanager:GetSecretValue", usual["Auth"][0]["SecretArn"]), allow("iam:PassRole", ROLE)
    reader, passer, both = (
        User(region, allow("rds:*"), *more).api("rds") for more in ([reads], [passes], [reads, passes])
    )
    assert "iam:PassRole" in denied(reader.create_db_proxy, DBProxyName="other", **usual)
    assert "GetSecretValue" in denied(passer.create_db_proxy, DBProxyName="other", **usual)
    assert "GetSecretValue" in denied(both.modify_db_proxy, **OWN, Auth=[*usual["Auth"], {"SecretArn": SOME_SECRET}])
    both.create_db_proxy(DBProxyName="other", **usual)
    passer.modify_db_proxy(**OWN, IdleClientTimeout=60)


def test_it_is_enough_if_the_proxys_role_may_read_the_secret(region, api, usual):
    user = User(region, allow("rds:* iam:PassRole"))
    own_account = {"StringEquals": {"aws:SourceAccount": ROLE.split(":")[4]}}
    trust = policy(allow("sts:AssumeRole", None, own_account, Principal={"Service": "rds.amazonaws.com"}))
    role = user.iam.create_role(RoleName="front", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    deployer, creation = user.api("rds"), {**usual, "DBProxyName": "delegated", "RoleArn": role}
    assert "GetSecretValue" in denied(deployer.create_db_proxy, **creation)
    reads = policy(allow("secretsmanager:GetSecretValue", usual["Auth"][0]["SecretArn"]))
    user.iam.put_role_policy(RoleName="front", PolicyName="own", PolicyDocument=reads)
    deployer.create_db_proxy(**creation)
    deployer.modify_db_proxy(DBProxyName="delegated", Auth=usual["Auth"])
    assert SOME_SECRET in denied(deployer.modify_db_proxy, DBProxyName="delegated", Auth=[{"SecretArn": SOME_SECRET}])
    deployer.delete_db_proxy(DBProxyName="delegated")


def test_an_allow_names_the_target_group_and_a_deny_on_its_proxy_holds(region, api):
    on_group = allow("rds:*", group(api)["TargetGroupArn"])
    User(region, on_group).api("rds").modify_db_proxy_target_group(**GROUP)
    denied(User(region, on_group, deny("*", proxy(api)["DBProxyArn"])).api("rds").modify_db_proxy_target_group, **GROUP)
