"""A game's leaderboard on DynamoDB: players score while the zone that leads the table dies."""

import json
import random
import secrets
from contextlib import suppress
from functools import partial

import boto3
from botocore.config import Config
from outage import check, quorate, work_through_outage

PLAYERS = ["ada", "bo", "cy", "dee"]
SEASON = {"S": "spring"}


def record(player: str, game: int, points: int) -> None:
    """The SDK repeats a call that got no answer. The game's number keeps it from counting twice."""
    with suppress(dynamodb.exceptions.ConditionalCheckFailedException):
        dynamodb.update_item(
            TableName=name,
            Key={"season": SEASON, "player": {"S": player}},
            UpdateExpression="ADD score :points SET last_game = :game",
            ConditionExpression="attribute_not_exists(last_game) OR last_game < :game",
            ExpressionAttributeValues={":points": {"N": str(points)}, ":game": {"N": str(game)}},
        )


def standings() -> list[tuple[str, int]]:
    """The best player first. A local index allows strongly consistent reads."""
    items = dynamodb.query(
        TableName=name,
        IndexName="by-score",
        KeyConditionExpression="season = :season",
        ExpressionAttributeValues={":season": SEASON},
        ScanIndexForward=False,
        ConsistentRead=True,
    )["Items"]
    return [(item["player"]["S"], int(item["score"]["N"])) for item in items]


def leader_zone() -> str:
    """DynamoDB's API does not show partitions, so Quorate is asked."""
    (region,) = json.loads(quorate("status", "--json", "--region", dynamodb.meta.region_name))["regions"]
    (table,) = (table for table in region["tables"] if table["name"] == name)
    node: str = max(table["partitions"], key=lambda partition: partition["items"])["leader"]
    return node.rpartition("-")[0]


def run() -> None:
    scores = dict.fromkeys(PLAYERS, 0)
    seen_at_once: list[bool] = []

    def play(player: str, game: int) -> None:
        points = random.randint(1, 100)
        record(player, game, points)
        scores[player] += points
        seen_at_once.append((player, scores[player]) in standings())

    work_through_outage(leader_zone, *(partial(play, player) for player in PLAYERS))
    board = standings()
    print(", ".join(f"{rank}. {player} {score}" for rank, (player, score) in enumerate(board, 1)))
    check(all(seen_at_once), f"the board showed each of {len(seen_at_once)} games at once")
    is_ranked = [score for _, score in board] == sorted(scores.values(), reverse=True)
    check(is_ranked and dict(board) == scores, "each game counted once, and the best player is first")


dynamodb = boto3.client("dynamodb", config=Config(retries={"mode": "standard", "max_attempts": 10}))
name = f"leaderboard-{secrets.token_hex(3)}"
dynamodb.create_table(
    TableName=name,
    BillingMode="PAY_PER_REQUEST",
    AttributeDefinitions=[
        {"AttributeName": "season", "AttributeType": "S"},
        {"AttributeName": "player", "AttributeType": "S"},
        {"AttributeName": "score", "AttributeType": "N"},
    ],
    KeySchema=[{"AttributeName": "season", "KeyType": "HASH"}, {"AttributeName": "player", "KeyType": "RANGE"}],
    LocalSecondaryIndexes=[
        {
            "IndexName": "by-score",
            "KeySchema": [
                {"AttributeName": "season", "KeyType": "HASH"},
                {"AttributeName": "score", "KeyType": "RANGE"},
            ],
            "Projection": {"ProjectionType": "KEYS_ONLY"},
        }
    ],
)
try:
    dynamodb.get_waiter("table_exists").wait(TableName=name, WaiterConfig={"Delay": 1})
    run()
finally:
    dynamodb.delete_table(TableName=name)
