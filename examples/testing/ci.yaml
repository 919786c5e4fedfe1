# A job for GitHub Actions. The runner waits for the image's health check before the first step.
name: tests
on: [push]
jobs:
  tests:
    runs-on: ubuntu-latest
    services:
      quorate:
        # Push the image of `make image` to your own registry.
        image: registry.example/quorate:0.1.0
        env:
          QUORATE_TEST: "1"
        ports:
          - 4566:4566
          - 15432-15463:15432-15463
    env:
      # With this variable alone, version 1 of the aws command line sends RDS calls for us-east-1 to AWS.
      # So write: aws --endpoint-url "$AWS_ENDPOINT_URL" rds ...
      AWS_ENDPOINT_URL: http://127.0.0.1:4566
      AWS_ACCESS_KEY_ID: test
      AWS_SECRET_ACCESS_KEY: test
      AWS_DEFAULT_REGION: us-east-1
    steps:
      - uses: actions/checkout@v4
      - run: make test
