"""Makes ElastiCache's resources. Each function returns the spellings of its resource."""

import redis
from botocore import xform_name

from harness.access import arn
from harness.caches import connect

from .values import CACHE, CACHE_USER, SUBNETS


def available(api, noun, **named):
    """The description of a resource if it is available."""
    (found,) = getattr(api, xform_name(f"Describe{noun}s"))(**named)[f"{noun}s"]
    return found if found.get("Status", found.get(f"{noun}Status")) == "available" else None


def _available(site, noun, **named):
    return site.wait(lambda: available(site.api("elasticache"), noun, **named), pause=0.2)


def _filled(site, found, endpoint, **options):
    def run(*command):
        with connect(endpoint, **options) as connection:
            return connection.execute_command(*command)

    site.wait(lambda: run("SET", "note", site.marker), quiet=(redis.RedisError,))
    return {"arn": found["ARN"], "contents": lambda: run("GET", "note")}


def group(site):
    site.api("elasticache").create_replication_group(
        ReplicationGroupId=site.name,
        ReplicationGroupDescription="some",
        **CACHE,
        ClusterMode="enabled",
        NumNodeGroups=1,
        ReplicasPerNodeGroup=0,
        NodeGroupConfiguration=[{"PrimaryAvailabilityZone": f"{site.region}a"}],
        AtRestEncryptionEnabled=True,
        KmsKeyId=site.of("key", "arn"),
        Tags=site.tags,
    )
    found = _available(site, "ReplicationGroup", ReplicationGroupId=site.name)
    more = {"node": found["MemberClusters"][0], "scalable": f"replication-group/{site.name}"}
    return _filled(site, found, found["ConfigurationEndpoint"]) | more


def node(site):
    name = site.of("group", "node")
    return {"name": name, "arn": arn("elasticache", f"cluster:{name}", site.region)}


def cache(site):
    site.api("elasticache").create_cache_cluster(CacheClusterId=site.name, **CACHE, NumCacheNodes=1, Tags=site.tags)
    found = _available(site, "CacheCluster", CacheClusterId=site.name, ShowCacheNodeInfo=True)
    return _filled(site, found, found["CacheNodes"][0]["Endpoint"])


def serverless(site):
    site.api("elasticache").create_serverless_cache(
        ServerlessCacheName=site.name, Engine="redis", KmsKeyId=site.of("key", "arn"), Tags=site.tags
    )
    found = _available(site, "ServerlessCache", ServerlessCacheName=site.name)
    return _filled(site, found, found["Endpoint"], ssl=True, ssl_ca_certs=str(site.world.region.ca_file()))


def snapshot(site):
    api = site.api("elasticache")
    if site.is_spare:
        api.copy_snapshot(SourceSnapshotName=site.of("cache-snapshot"), TargetSnapshotName=site.name)
    else:
        api.create_snapshot(ReplicationGroupId=site.of("group"), SnapshotName=site.name, Tags=site.tags)
    return {"arn": _available(site, "Snapshot", SnapshotName=site.name)["ARN"]}


def serverless_snapshot(site):
    api, named = site.api("elasticache"), {"ServerlessCacheSnapshotName": site.name}
    if site.is_spare:
        source = site.of("serverless-snapshot")
        api.copy_serverless_cache_snapshot(
            SourceServerlessCacheSnapshotName=source, TargetServerlessCacheSnapshotName=site.name
        )
    else:
        api.create_serverless_cache_snapshot(**named, ServerlessCacheName=site.of("serverless"), Tags=site.tags)
    return {"arn": _available(site, "ServerlessCacheSnapshot", **named)["ARN"]}


def parameters(site):
    api = site.api("elasticache")
    (version,) = api.describe_cache_engine_versions(Engine="redis", DefaultOnly=True)["CacheEngineVersions"]
    family = version["CacheParameterGroupFamily"]
    made = api.create_cache_parameter_group(
        CacheParameterGroupName=site.name, CacheParameterGroupFamily=family, Description="some", Tags=site.tags
    )
    return {"arn": made["CacheParameterGroup"]["ARN"], "family": family}


def subnets(site):
    made = site.api("elasticache").create_cache_subnet_group(
        CacheSubnetGroupName=site.name, CacheSubnetGroupDescription="some", SubnetIds=SUBNETS, Tags=site.tags
    )
    return {"arn": made["CacheSubnetGroup"]["ARN"]}


def user(site):
    return {"arn": site.api("elasticache").create_user(UserId=site.name, **CACHE_USER, Tags=site.tags)["ARN"]}


def users(site):
    api = site.api("elasticache")
    made = api.create_user_group(UserGroupId=site.name, Engine="redis", UserIds=["default"], Tags=site.tags)
    return {"arn": made["ARN"]}
