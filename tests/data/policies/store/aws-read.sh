# store: s3://backups/openbao/prod/ of openbao/prod, for read
# - If the bucket's default encryption uses a customer managed KMS key, every user or role needs
#   kms:Decrypt on that key. Those that write, including the prune user, also need
#   kms:GenerateDataKey. Set s3.sse and s3.kmsKeyId to include them in this policy.
# fill in <USER>: the user that only reads, never the one that takes backups

# 1. Attach the policy to the user who owns the access keys.
cat > store-policy.json <<'END'
{
  "Version": "2012-10-17",
  "Statement": [
    {
      "Sid": "Backups",
      "Effect": "Allow",
      "Action": [
        "s3:GetObject"
      ],
      "Resource": "arn:aws:s3:::backups/openbao/prod/*"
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
aws iam put-user-policy --user-name '<USER>' --policy-name bao-read-openbao-prod-3aa03cf776 \
  --policy-document file://store-policy.json
