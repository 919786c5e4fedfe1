"""A stack with a table, its stream and a mapping: every order invokes a function while a zone dies.

Quorate runs no functions, so this program is also the Lambda endpoint. README.md has the region's setting.
"""

import json
import secrets
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any

import boto3
from outage import PATIENCE_S, check, work_through_outage

TEMPLATE = """
Resources:
  Orders:
    Type: AWS::DynamoDB::Table
    Properties:
      TableName: !Ref AWS::StackName
      BillingMode: PAY_PER_REQUEST
      KeySchema: [{AttributeName: customer, KeyType: HASH}]
      AttributeDefinitions: [{AttributeName: customer, AttributeType: S}]
      StreamSpecification: {StreamViewType: NEW_IMAGE}
  Trigger:
    Type: AWS::Lambda::EventSourceMapping
    Properties:
      EventSourceArn: !GetAtt Orders.StreamArn
      FunctionName: count-orders
      StartingPosition: TRIM_HORIZON
      BatchSize: 1
"""
written: list[int] = []
invoked: list[int] = []
arrived = threading.Condition()


def count_orders(event: dict[str, Any]) -> None:
    """The function."""
    with arrived:
        invoked.extend(int(record["dynamodb"]["NewImage"]["order"]["N"]) for record in event["Records"])
        arrived.notify()


class Lambda(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        count_orders(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


def order(step: int) -> None:
    tables.put_item(TableName=name, Item={"customer": {"S": "one"}, "order": {"N": str(step)}})
    written.append(step)


server = HTTPServer(("127.0.0.1", int(sys.argv[1])), Lambda)
threading.Thread(target=server.serve_forever, daemon=True).start()
stacks: Any = boto3.client("cloudformation")
tables, name = boto3.client("dynamodb"), f"triggers-{secrets.token_hex(3)}"
stacks.create_stack(StackName=name, TemplateBody=TEMPLATE)
try:
    stacks.get_waiter("stack_create_complete").wait(StackName=name, WaiterConfig={"Delay": 1})
    work_through_outage(lambda: f"{tables.meta.region_name}a", order)
    with arrived:
        arrived.wait_for(lambda: written[-1] in invoked, PATIENCE_S)
    print(f"{len(written)} orders, {len(invoked)} invocations")
    check(set(invoked) == set(written), "every order invoked the function")
    check(list(dict.fromkeys(invoked)) == written, "the orders came in order")
finally:
    stacks.delete_stack(StackName=name)
