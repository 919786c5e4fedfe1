"""CloudWatch's metrics, in a region whose minutes last a second."""

import time

from .aws import client
from .poll import until

SEEN_S = 40


class Watch:
    """The metrics of one subject, from a moment before now on."""

    def __init__(self, region, namespace, **dimensions):
        self.api, self.since = client(region, "cloudwatch"), int(time.time()) - 1
        self.subject = {
            "Namespace": namespace,
            "Dimensions": [{"Name": name, "Value": value} for name, value in dimensions.items()],
        }

    def values(self, name, statistic="Average"):
        """Oldest first."""
        span = {"StartTime": self.since, "EndTime": time.time() + 1, "Period": 1}
        points = self.api.get_metric_statistics(**self.subject, **span, MetricName=name, Statistics=[statistic])
        return [point[statistic] for point in points["Datapoints"]]

    def reaches(self, name, low, high=None, within=SEEN_S):
        """Waits for a point within these bounds."""

        def is_there():
            values = self.values(name)
            assert any(low <= value <= (low if high is None else high) for value in values), values
            return True

        until(is_there, within, f"{name} is from {low} to {high}", pause=0.3, quiet=(AssertionError,))

    def sums_to(self, name, total, statistic="Sum"):
        until(lambda: sum(self.values(name, statistic)) >= total, SEEN_S, f"{name} sums to {total}", pause=0.3)
        assert sum(self.values(name, statistic)) == total, name
