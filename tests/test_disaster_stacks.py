"""Terraform's stacks across regions, and over the loss of all data."""

import pytest

from harness.disasters import lose_everything, restore, wait_archived, with_own_archive
from harness.global_tables import EU, US
from harness.terraform import terraform_in

APPLY_S = 600
pytestmark = [
    pytest.mark.timeout(3 * APPLY_S),
    pytest.mark.rotates("Terraform's provider waits for minutes"),
]

SOURCES = """
terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

provider "aws" {
  region                  = "us-east-1"
  skip_metadata_api_check = true
}

resource "aws_db_parameter_group" "tuned" {
  name   = "tuned"
  family = "postgres15"
  parameter {
    name  = "work_mem"
    value = "8192"
  }
}

resource "aws_db_instance" "shop" {
  identifier              = "shop"
  engine                  = "postgres"
  engine_version          = "15"
  instance_class          = "db.t3.micro"
  allocated_storage       = 20
  username                = "app"
  password                = "correct-horse-9"
  parameter_group_name    = aws_db_parameter_group.tuned.name
  backup_retention_period = 1
  skip_final_snapshot     = true
  tags                    = { team = "sales" }
}

resource "aws_dynamodb_table" "orders" {
  name             = "orders"
  billing_mode     = "PAY_PER_REQUEST"
  hash_key         = "pk"
  stream_enabled   = true
  stream_view_type = "KEYS_ONLY"
  attribute {
    name = "pk"
    type = "S"
  }
  point_in_time_recovery {
    enabled = true
  }
  ttl {
    enabled        = true
    attribute_name = "until"
  }
  tags = { team = "sales" }
}
"""

OTHER_SERVICES = """
resource "aws_rds_cluster" "books" {
  cluster_identifier  = "books"
  engine              = "aurora-postgresql"
  master_username     = "app"
  master_password     = "correct-horse-9"
  skip_final_snapshot = true
}

resource "aws_rds_cluster_instance" "books" {
  identifier         = "books-1"
  cluster_identifier = aws_rds_cluster.books.id
  engine             = aws_rds_cluster.books.engine
  instance_class     = "db.t3.medium"
}

resource "aws_elasticache_replication_group" "carts" {
  replication_group_id       = "carts"
  description                = "Carts"
  node_type                  = "cache.t3.micro"
  num_cache_clusters         = 2
  automatic_failover_enabled = true
}
"""

COPIES = """
provider "aws" {
  alias                   = "europe"
  region                  = "eu-west-1"
  skip_metadata_api_check = true
}

resource "aws_db_snapshot" "monday" {
  db_instance_identifier = aws_db_instance.shop.identifier
  db_snapshot_identifier = "monday"
}

resource "aws_db_snapshot_copy" "monday" {
  provider                      = aws.europe
  source_db_snapshot_identifier = aws_db_snapshot.monday.db_snapshot_arn
  target_db_snapshot_identifier = "monday"
}

resource "aws_db_instance_automated_backups_replication" "shop" {
  provider               = aws.europe
  source_db_instance_arn = aws_db_instance.shop.arn
  retention_period       = 3
  depends_on             = [aws_db_snapshot.monday]
}

resource "aws_db_instance" "replica" {
  provider            = aws.europe
  identifier          = "shop-europe"
  replicate_source_db = aws_db_instance.shop.arn
  instance_class      = "db.t3.micro"
  skip_final_snapshot = true
  depends_on          = [aws_db_snapshot.monday]
}
"""


def apply(folder, region, stack):
    terraform = terraform_in(folder, region, APPLY_S)
    (folder / "main.tf").write_text(stack)
    terraform("init", "-input=false")
    terraform("apply", "-auto-approve", "-input=false")
    terraform("plan", "-detailed-exitcode", "-input=false")
    return terraform


def test_the_plan_is_empty_after_a_restore_from_the_archive(make_region, tmp_path):
    region = with_own_archive(make_region())
    region.start()
    terraform = apply(tmp_path, region, SOURCES + OTHER_SERVICES)
    wait_archived(region, "shop", "orders", "books", since=0)
    lose_everything(region)
    restore(region)
    region.start()
    region.run("wait")
    # It writes the CA bundle again, which was lost with the data folder.
    region.run("env")
    terraform("plan", "-detailed-exitcode", "-input=false")
    region.close()


def test_a_replica_a_snapshot_and_backups_in_another_region_are_applied_and_destroyed(make_region, tmp_path):
    region = make_region(names=(US, EU))
    region.start()
    terraform = apply(tmp_path, region, SOURCES + COPIES)
    assert "7 destroyed" in terraform("destroy", "-auto-approve", "-input=false")
    region.close()
