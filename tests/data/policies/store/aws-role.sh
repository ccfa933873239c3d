# store: s3://backups/openbao/prod/ of openbao/prod, for backup
# - Also run the script of policy store --for restore. On Kubernetes, restore Jobs have their own
#   ServiceAccount, which this script does not admit.
# - If the bucket's default encryption uses a customer managed KMS key, every user or role needs
#   both kms:GenerateDataKey and kms:Decrypt on that key, including the prune user. Set s3.sse and
#   s3.kmsKeyId to include them in this policy.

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

# 2. Attach the policy to the role. Then take away the policy of bao-backup 0.6 and earlier, if it
#    is for this location.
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
(
  set -e
  former=none
  if output=$(aws iam get-role-policy --role-name bao --policy-name bao-backup-openbao-prod --query \
    'PolicyDocument.Statement[0].Resource == `"arn:aws:s3:::backups/openbao/prod/*"`' --output json 2>&1); then
    case "$output" in
      *true*)
        former=ours ;;
      *)
        former=foreign ;;
    esac
  else
    case $output in
      *NoSuchEntity*) ;;
      *AccessDenied*)
        printf 'warning: %s\n' \
          'you may not read policies. If bao-backup-openbao-prod is attached, too, it still grants access' >&2 ;;
      *) printf '%s\n' "$output" >&2; exit 1 ;;
    esac
  fi
  if output=$(aws iam put-role-policy --role-name bao --policy-name bao-backup-openbao-prod-3aa03cf776 \
    --policy-document file://store-policy.json 2>&1); then
    if [ "$former" = ours ]; then
      aws iam delete-role-policy --role-name bao --policy-name bao-backup-openbao-prod
    fi
    if [ "$former" = foreign ]; then
      printf 'warning: %s %s %s %s %s %s %s %s\n' \
        'bao-backup-openbao-prod is still attached, and grants access to another location. When every site has its new policy, run:' \
        aws iam delete-role-policy --role-name bao --policy-name bao-backup-openbao-prod >&2
    fi
  else
    case $output in
      *LimitExceeded*)
        if [ "$former" = ours ]; then
          aws iam put-role-policy --role-name bao --policy-name bao-backup-openbao-prod --policy-document \
            file://store-policy.json
          printf 'warning: %s\n' \
            'the role has no room for another inline policy, so this site keeps using bao-backup-openbao-prod, which was updated. Do not delete that policy, even if another site'"'"'s script prints a command to delete it' >&2
          exit 0
        fi
        printf '%s\n' "$output" >&2; exit 1 ;;
      *) printf '%s\n' "$output" >&2; exit 1 ;;
    esac
  fi
)
