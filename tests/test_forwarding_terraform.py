"""docs/start/terraform.md, word for word, on a stack with a VPC, a role and an old engine."""

import shutil

import pytest

from harness import faults, manual
from harness.terraform import mirror

pytestmark = pytest.mark.rotates("Terraform's provider waits for minutes")

STACK = """
provider "aws" { region = "eu-north-1" }
resource "aws_vpc" "main" { cidr_block = "10.0.0.0/16" }
resource "aws_subnet" "each" {
  for_each          = { c = 1, a = 2 }
  vpc_id            = aws_vpc.main.id
  cidr_block        = "10.0.${each.value}.0/24"
  availability_zone = "us-east-1${each.key}"
}
resource "aws_db_subnet_group" "main" { subnet_ids = values(aws_subnet.each)[*].id }
resource "aws_db_instance" "main" {
  engine                      = "postgres"
  engine_version              = "13.4"
  instance_class              = "db.t3.micro"
  allocated_storage           = 20
  username                    = "app"
  manage_master_user_password = true
  skip_final_snapshot         = true
  availability_zone           = "us-east-1c"
  db_subnet_group_name        = aws_db_subnet_group.main.name
}
resource "aws_iam_role" "main" {
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Action = "sts:AssumeRole", Effect = "Allow", Principal = { Service = "rds.amazonaws.com" } }]
  })
}
resource "aws_db_instance_role_association" "main" {
  db_instance_identifier = aws_db_instance.main.identifier
  feature_name           = "s3Export"
  role_arn               = aws_iam_role.main.arn
}
output "same_vpc" { value = aws_db_subnet_group.main.vpc_id == aws_vpc.main.id }
"""


@pytest.mark.skipif(not faults.is_root(), reason="needs root, for a network namespace")
@pytest.mark.skipif(not (shutil.which("terraform") and mirror()), reason="needs Terraform and its AWS provider")
@pytest.mark.timeout(1200)
def test_a_stack_applies_plans_nothing_and_is_destroyed():
    up, apply = manual.blocks("start/terraform.md")
    unattended = f"export CHECKPOINT_DISABLE=1 TF_CLI_ARGS_init=-plugin-dir={mirror()} TF_CLI_ARGS_apply=-auto-approve"
    with manual.started(up) as hosts:
        (hosts.srv(manual.HOST) / "main.tf").write_text(STACK)
        assert "same_vpc = true" in manual.run(hosts, f"{unattended}; {apply}", within=600)
        # The provider block alone is enough.
        manual.run(hosts, f"{unattended}; terraform plan -detailed-exitcode; terraform apply -destroy", within=500)
