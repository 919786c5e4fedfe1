"""The soak's blue/green deployments: one for each episode, because the table of a new ledger would break it."""

import pytest

from .database import Database
from .poll import until
from .switchovers import deployment_in, logical_group, settled

NAME = "stock"
_GONE_S = 120


class BlueGreen:
    def __init__(self, region, rds):
        self.region, self.rds, self.api = region, rds, rds.api
        made = rds.create(NAME, MultiAZ=True, **logical_group(self.api))
        self.arn, self.database = made["DBInstanceArn"], Database(region, made)
        self.deployment = None

    def deploy(self):
        # Ledgers have no key, so that a repeated row shows.
        for (table,) in self.database.ask("select tablename from pg_tables where schemaname = 'public'"):
            self.database.ask(f"alter table {table} replica identity full")
        self.rds.wait_available(NAME)
        made = self.api.create_blue_green_deployment(BlueGreenDeploymentName=NAME, Source=self.arn)
        self.deployment = deployment_in(made)
        settled(self.api, self.deployment, "AVAILABLE")

    def switch_over(self):
        self.api.switchover_blue_green_deployment(**self.deployment)

    def missing(self):
        return [f"{NAME}: {it['Status']}" for it in self._all() if it["Status"] == "SWITCHOVER_IN_PROGRESS"]

    def conclude(self):
        """Switches over if it still can. Asserts that the other side takes no write, and removes it."""
        found = settled(self.api, self.deployment)
        print(f"  the deployment is {found['Status']}: {found.get('StatusDetails')}", flush=True)
        if found["Status"] == "AVAILABLE":
            self.switch_over()
            found = settled(self.api, self.deployment, "SWITCHOVER_COMPLETED")
        (other,) = {found[side].rpartition(":")[2] for side in ("Source", "Target")} - {NAME}
        database = Database(self.region, self.rds.wait_available(other))
        database.serves()
        with pytest.raises(database.ERRORS, match="read-only"):
            database.ask("create table stray (n int)")
        self.api.delete_blue_green_deployment(**self.deployment)
        until(lambda: not self._all(), _GONE_S, "the deployment is gone")
        self.rds.delete(other)

    def _all(self):
        return self.api.describe_blue_green_deployments()["BlueGreenDeployments"]
