"""The environment of every process that loads botocore in a test."""

import os

ENVIRONMENT = {
    "AWS_ACCESS_KEY_ID": "testing",
    "AWS_SECRET_ACCESS_KEY": "dummy-secret",
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_CONFIG_FILE": os.devnull,
    "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
    "BOTO_CONFIG": os.devnull,
    # Every test names its endpoint. This one, inside the namespace, catches a test that forgets to.
    "AWS_ENDPOINT_URL": "http://127.0.0.1:9",
}
REGION = "eu-central-1"
