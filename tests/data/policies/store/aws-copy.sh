# store: s3://elsewhere/raft/openbao/prod/ of openbao/prod, for copy
# - If the bucket's default encryption uses a customer managed KMS key, every user or role needs
#   kms:Decrypt on that key. Those that write, including the prune user, also need
#   kms:GenerateDataKey. Set s3.sse and s3.kmsKeyId to include them in this policy.
# fill in <USER>: the user that copies backups into this target

# 1. Attach the policy to the user who owns the access keys.
cat > store-policy.json <<'END'
{
  "Version": "2012-10-17",
  "Statement": [
    {
      "Sid": "Backups",
      "Effect": "Allow",
      "Action": [
        "s3:PutObject",
        "s3:GetObject",
        "s3:AbortMultipartUpload",
        "s3:ListMultipartUploadParts"
      ],
      "Resource": "arn:aws:s3:::elsewhere/raft/openbao/prod/*"
    },
    {
      "Sid": "Holds",
      "Effect": "Allow",
      "Action": [
        "s3:DeleteObject"
      ],
      "Resource": [
        "arn:aws:s3:::elsewhere/raft/openbao/prod/*.pinned-*.json",
        "arn:aws:s3:::elsewhere/raft/openbao/prod/*.shrunk-*.json",
        "arn:aws:s3:::elsewhere/raft/openbao/prod/*.forked-*.json"
      ]
    },
    {
      "Sid": "List",
      "Effect": "Allow",
      "Action": [
        "s3:ListBucket"
      ],
      "Resource": "arn:aws:s3:::elsewhere",
      "Condition": {
        "StringLike": {
          "s3:prefix": [
            "raft/openbao/prod/*"
          ]
        }
      }
    },
    {
      "Sid": "Leftovers",
      "Effect": "Allow",
      "Action": [
        "s3:ListBucketMultipartUploads"
      ],
      "Resource": "arn:aws:s3:::elsewhere"
    },
    {
      "Sid": "Settings",
      "Effect": "Allow",
      "Action": [
        "s3:GetBucketVersioning",
        "s3:GetBucketObjectLockConfiguration",
        "s3:GetLifecycleConfiguration",
        "s3:GetEncryptionConfiguration"
      ],
      "Resource": "arn:aws:s3:::elsewhere"
    }
  ]
}
END
aws iam put-user-policy --user-name '<USER>' --policy-name bao-copy-openbao-prod-6aa30bb7f1 \
  --policy-document file://store-policy.json
