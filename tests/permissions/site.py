"""The administrator's tools for making one resource."""

from dataclasses import replace

from harness.access import arn, deny
from harness.poll import until

from .calls import MINE, SPARE, THEIRS, marker

READY_S = 180


class Site:
    def __init__(self, world, ref, name):
        self.world, self.ref, self.name, self.region = world, ref, name, ref.region
        self.is_spare = ref.tenant == SPARE
        self.tenant = MINE if self.is_spare else ref.tenant
        self.marker = marker(self.tenant, ref.region)
        self.tag_map = {"tenant": self.tenant, "name": name}
        self.tags = [{"Key": key, "Value": value} for key, value in self.tag_map.items()]

    def api(self, service, region=None):
        return self.world.admin.client(service, region or self.region)

    def of(self, kind, spelling="name", **changes):
        """Another resource of the same tenant."""
        return self.world.spell(
            replace(self.ref, **{"kind": kind, "tenant": self.tenant, **changes}, spelling=spelling)
        )

    def wait(self, condition, **more):
        return until(condition, READY_S, f"{self.name} is ready", **more)

    def denial(self, form, actions, resources="*"):
        """The statements of a resource's policy that deny the user of `ByResourcePolicy(form)`."""
        principal = {"AWS": arn("iam", f"user/resource-policy-{form}")}
        return [deny(actions, resources, Principal=principal)] if self.tenant == THEIRS else []
