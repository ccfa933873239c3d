# store: s3://backups/openbao/prod/ of openbao/prod, for prune
# - The permission to write is for small objects: one shows the store's clock, the others are the
#   receipts of backups that the store did not delete.
# - If the bucket's default encryption uses a KMS key of your own, kms:GenerateDataKey and
#   kms:Decrypt on that key are needed, too. Set s3.sse and s3.kmsKeyId, and this policy has them.
# fill in <USER>: the user whose keys the runs have

# 1. What the user with the keys may do.
cat > store-policy.json <<'END'
{
  "Version": "2012-10-17",
  "Statement": [
    {
      "Sid": "Backups",
      "Effect": "Allow",
      "Action": [
        "s3:GetObject",
        "s3:DeleteObject",
        "s3:GetObjectRetention",
        "s3:GetObjectLegalHold"
      ],
      "Resource": "arn:aws:s3:::backups/openbao/prod/*"
    },
    {
      "Sid": "Receipts",
      "Effect": "Allow",
      "Action": [
        "s3:PutObject"
      ],
      "Resource": [
        "arn:aws:s3:::backups/openbao/prod/*.snap.json",
        "arn:aws:s3:::backups/openbao/prod/*.snap.age.json",
        "arn:aws:s3:::backups/openbao/prod/.bao-backup-check-*"
      ]
    },
    {
      "Sid": "List",
      "Effect": "Allow",
      "Action": [
        "s3:ListBucket"
      ],
      "Resource": "arn:aws:s3:::backups",
      "Condition": {
        "StringLike": {
          "s3:prefix": [
            "openbao/prod/*"
          ]
        }
      }
    }
  ]
}
END
aws iam put-user-policy --user-name '<USER>' --policy-name bao-prune-openbao-prod \
  --policy-document file://store-policy.json
