# store: s3://backups/openbao/prod/ of openbao/prod, for backup
# - Also run the script of policy store --for restore. On Kubernetes, restore Jobs have their own
#   ServiceAccount, which this script does not admit.
# - If the bucket's default encryption uses a customer managed KMS key, every user or role needs
#   kms:Decrypt on that key. Those that write, including the prune user, also need
#   kms:GenerateDataKey. Set s3.sse and s3.kmsKeyId to include them in this policy.

# 1. Allow this ServiceAccount to assume the role, using the AWS token of its pods.
cat > store-trust.json <<'END'
{
  "Version": "2012-10-17",
  "Statement": [
    {
      "Effect": "Allow",
      "Principal": {
        "Federated": "arn:aws:iam::123456789012:oidc-provider/oidc.eks.eu-central-1.amazonaws.com/id/ABC"
      },
      "Action": [
        "sts:AssumeRoleWithWebIdentity"
      ],
      "Condition": {
        "StringEquals": {
          "oidc.eks.eu-central-1.amazonaws.com/id/ABC:aud": "sts.amazonaws.com",
          "oidc.eks.eu-central-1.amazonaws.com/id/ABC:sub": "system:serviceaccount:openbao:prod-backup-serviceaccount"
        }
      }
    }
  ]
}
END
(
  set -e
  if output=$(aws iam get-role --role-name bao --query Role.Arn --output json 2>&1); then
    found=$(aws iam get-role --role-name bao --query \
      'contains(Role.AssumeRolePolicyDocument.Statement[].Condition.StringEquals."oidc.eks.eu-central-1.amazonaws.com/id/ABC:aud"[], `"sts.amazonaws.com"`) && contains(Role.AssumeRolePolicyDocument.Statement[].Condition.StringEquals."oidc.eks.eu-central-1.amazonaws.com/id/ABC:sub"[], `"system:serviceaccount:openbao:prod-backup-serviceaccount"`)' \
      --output json)
    [ "$found" = true ] || printf 'warning: %s\n' \
      'the role bao keeps its own trust policy, which may not admit the runs. Add the statement of store-trust.json to it' >&2
  else
    case $output in
      *NoSuchEntity*)
        aws iam create-role --role-name bao --path /backups/ --assume-role-policy-document \
          file://store-trust.json ;;
      *) printf '%s\n' "$output" >&2; exit 1 ;;
    esac
  fi
)

# 2. Attach the policy to the role.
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
        "s3:DeleteObject",
        "s3:AbortMultipartUpload",
        "s3:ListMultipartUploadParts",
        "s3:GetObjectRetention",
        "s3:GetObjectLegalHold"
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
    },
    {
      "Sid": "Leftovers",
      "Effect": "Allow",
      "Action": [
        "s3:ListBucketMultipartUploads"
      ],
      "Resource": "arn:aws:s3:::backups"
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
      "Resource": "arn:aws:s3:::backups"
    }
  ]
}
END
aws iam put-role-policy --role-name bao --policy-name bao-backup-openbao-prod-3aa03cf776 \
  --policy-document file://store-policy.json
