"""The test files that a changed path most likely breaks."""

from pathlib import PurePath

# A folder's name, and words in the names of its test files. Any other crate is matched by its own name.
WORDS = {
    ".github": ("test_release.py",),
    "archive": ("archive_checks", "disaster_restore", "snapshots"),
    "autoscaling": ("auto_scaling",),
    "backup": ("backup", "point_in_time", "restores", "snapshots"),
    "base": ("region", "clocks"),
    "cache-front": ("caches_durable", "caches_front", "caches_serverless"),
    "cipher": ("seal",),
    "cloudformation": ("stacks",),
    "cloudtrail": ("audit",),
    "cloudwatch": ("metrics",),
    "consensus": ("dynamodb_faults", "dynamodb_replacement", "region"),
    "control": ("multi_host", "region", "test_upgrade"),
    "delivery": ("event_sources", "notifications", "stacks_beside_moto"),
    "disposal": ("damage", "greedy"),
    "docs": ("manual", "multi_host_page"),
    "drills": ("prove",),
    "dynamo-files": ("dynamodb_transfers",),
    "dynamo-global": ("dynamodb_global",),
    "dynamo-lang": ("dynamodb",),
    "dynamo-store": ("dynamodb", "stored_tables"),
    "elasticache": ("cache",),
    "engines": ("caches", "confinement", "engine"),
    "examples": ("examples",),
    "firewall": ("floating", "security_groups"),
    "gateway": ("direct_connections", "endpoint", "forwarding", "front_door", "tls"),
    "iam": ("access", "iam"),
    "installation": ("first_steps", "host"),
    "integrity": ("damage",),
    "journal": ("disaster_rot", "power", "stored"),
    "live": ("prove",),
    "mysql": ("equal_copies", "external_source", "mariadb", "mysql"),
    "neighbours": ("across_regions", "region_links"),
    "network": ("endpoint", "floating", "security_groups"),
    "oracle": ("prove",),
    "packaging": ("test_archive.py", "test_image", "kubernetes", "package", "wheel"),
    "policy": ("access", "kms_rights", "permissions"),
    "postgres": ("equal_copies", "extensions", "logical_slots", "major_upgrades", "multi_az", "postgres"),
    "proxies": ("proxy",),
    "quorate": ("first_steps", "mode_for_tests", "region"),
    "secrets": ("access_steps", "small_services"),
    "rds": ("delayed", "instances", "members", "multi_az", "parameters", "point_in_time", "read_replicas", "snapshots"),
    "rds-agent": ("delayed", "instances", "multi_az", "point_in_time", "read_replicas", "snapshots"),
    "rds-api": ("instances", "members", "parameters", "read_replicas", "snapshots"),
    "recovery": ("disaster",),
    "scripts": ("test_checks", "test_install", "test_release.py"),
    "sdk": ("event_sources", "stacks"),
    "tagging": ("stacks",),
    "templates": ("stacks",),
    "sql-lexer": ("blue_green_obstacles", "data_api", "insights", "test_proxy.py"),
    "steering": ("direct_connections",),
    "views": ("first_steps", "monitoring"),
    "volume": ("aurora",),
    "volume-fs": ("aurora",),
    "wire": ("bad_input", "front_door", "members", "wire"),
}


def words_of(path: str) -> tuple[str, ...]:
    match PurePath(path).parts:
        case ["tests", name] if name.startswith("test_"):
            return (name,)
        case ["crates", "quorate" as crate, *_] | ["crates", _, crate, *_]:
            return WORDS.get(crate, (crate.replace("-", "_"),))
        case parts:
            return WORDS.get(parts[0], ())


def affected(files: set[str], changed_paths: list[str]) -> set[str]:
    words = {word for path in changed_paths for word in words_of(path)}
    return {file for file in files if any(word in file for word in words)}
