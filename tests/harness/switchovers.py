"""A blue/green deployment and a global cluster, for checks that need one of each resource."""

from .aurora import AVAILABLE_S, Clusters
from .poll import until

PASSING = ("PROVISIONING", "SWITCHOVER_IN_PROGRESS", "DELETING")
_SETTLED_S = 240


def logical_group(api):
    """Makes the parameter group that a PostgreSQL source needs. Returns it as a member of a request."""
    (version,) = api.describe_db_engine_versions(Engine="postgres", DefaultOnly=True)["DBEngineVersions"]
    group = {"DBParameterGroupName": "logical"}
    api.create_db_parameter_group(**group, DBParameterGroupFamily=version["DBParameterGroupFamily"], Description="some")
    setting = {"ParameterName": "rds.logical_replication", "ParameterValue": "1", "ApplyMethod": "pending-reboot"}
    api.modify_db_parameter_group(**group, Parameters=[setting])
    return group


def deployment_in(answer):
    """The member that names the deployment of an answer."""
    return {"BlueGreenDeploymentIdentifier": answer["BlueGreenDeployment"]["BlueGreenDeploymentIdentifier"]}


def settled(api, deployment, expected=None):
    """The description, once its status is not a passing one."""

    def found():
        (it,) = api.describe_blue_green_deployments(**deployment)["BlueGreenDeployments"]
        return it["Status"] not in PASSING and it

    described = until(found, _SETTLED_S, "the deployment settles", pause=0.2)
    assert expected in (None, described["Status"]), described
    return described


def add_secondary(region, where, name, cluster):
    """Gives the global cluster `name` a cluster with one instance. Returns that cluster's ARN."""
    clusters = Clusters(region, where)
    clusters.api.create_db_cluster(DBClusterIdentifier=cluster, Engine=clusters.ENGINE, GlobalClusterIdentifier=name)
    clusters.begin(cluster)
    return clusters.describe(cluster)["DBClusterArn"]


def wait_primary(api, name, arn):
    def leads():
        (it,) = api.describe_global_clusters(GlobalClusterIdentifier=name)["GlobalClusters"]
        writers = [member["DBClusterArn"] for member in it["GlobalClusterMembers"] if member["IsWriter"]]
        return it["Status"] == "available" and writers == [arn]

    until(leads, AVAILABLE_S, f"{arn} is the primary", pause=0.2)
