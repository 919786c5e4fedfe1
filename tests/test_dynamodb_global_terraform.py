"""Global tables by Terraform, in both of its forms: apply, empty plan, destroy."""

import pytest
from harness.dynamodb import dynamodb, eventually, put
from harness.global_tables import EU, US, all_hold
from harness.terraform import terraform_in

pytestmark = pytest.mark.rotates("Terraform's provider waits for minutes")

APPLY_S = 300

TABLE = """
  billing_mode     = "PAY_PER_REQUEST"
  hash_key         = "pk"
  stream_enabled   = true
  stream_view_type = "NEW_AND_OLD_IMAGES"
  attribute {
    name = "pk"
    type = "S"
  }
"""

MAIN = """
provider "aws" {
  region                  = "us-east-1"
  skip_metadata_api_check = true
}

provider "aws" {
  alias                   = "eu"
  region                  = "eu-west-1"
  skip_metadata_api_check = true
}

resource "aws_dynamodb_table" "inline" {
  name = "inline"
  TABLE
  tags = { team = "a" }
  replica {
    region_name            = "eu-west-1"
    point_in_time_recovery = true
    propagate_tags         = true
  }
}

resource "aws_dynamodb_table" "apart" {
  name = "apart"
  TABLE
  lifecycle {
    ignore_changes = [replica]
  }
}

resource "aws_dynamodb_table_replica" "apart" {
  provider             = aws.eu
  global_table_arn     = aws_dynamodb_table.apart.arn
  table_class_override = "STANDARD_INFREQUENT_ACCESS"
  tags                 = { team = "b" }
}
""".replace("TABLE", TABLE)


@pytest.mark.timeout(3 * APPLY_S)
def test_replicas_are_made_and_destroyed(make_region, tmp_path):
    region = make_region(names=[US, EU])
    region.start()
    terraform = terraform_in(tmp_path, region, APPLY_S)
    (tmp_path / "main.tf").write_text(MAIN)
    terraform("init", "-input=false")
    terraform("apply", "-auto-approve", "-input=false")
    terraform("plan", "-detailed-exitcode", "-input=false")
    us, eu = dynamodb(region), dynamodb(region, name=EU)
    for table in ("inline", "apart"):
        put(eu, table, "k", v="1")
        all_hold([us], table, {"k": "1"})
    terraform("destroy", "-auto-approve", "-input=false")
    eventually(lambda: us.list_tables()["TableNames"] + eu.list_tables()["TableNames"], [], "all tables are gone")
