# store: s3://backups/openbao/prod/ of openbao/prod, for backup
# - Also run the script of policy store --for restore. On Kubernetes, restore Jobs have their own
#   ServiceAccount, which this script does not admit.
# - There is no retention policy, so runs get no delete permission. If an uploaded backup turns out
#   to be damaged, it is reported and left without a receipt.
# - An instance role or ECS task role needs the same policy, but a different trust policy.
# - If the bucket's default encryption uses a customer managed KMS key, every user or role needs
#   kms:Decrypt on that key. Those that write, including the prune user, also need
#   kms:GenerateDataKey. Set s3.sse and s3.kmsKeyId to include them in this policy.
# fill in <ACCOUNT>: the AWS account ID
# fill in <ROLE>: the IAM role of the runs
# fill in <EKS-CLUSTER>: the name of the EKS cluster

# 1. Allow pods of this ServiceAccount to assume the role through EKS Pod Identity.
cat > store-trust.json <<'END'
{
  "Version": "2012-10-17",
  "Statement": [
    {
      "Effect": "Allow",
      "Principal": {
        "Service": "pods.eks.amazonaws.com"
      },
      "Action": [
        "sts:AssumeRole",
        "sts:TagSession"
      ],
      "Condition": {
        "StringEquals": {
          "aws:RequestTag/kubernetes-namespace": "openbao",
          "aws:RequestTag/kubernetes-service-account": "prod-backup-serviceaccount"
        }
      }
    }
  ]
}
END
(
  set -e
  if output=$(aws iam get-role --role-name '<ROLE>' --query Role.Arn --output json 2>&1); then
    found=$(aws iam get-role --role-name '<ROLE>' --query \
      'contains(Role.AssumeRolePolicyDocument.Statement[].Condition.StringEquals."aws:RequestTag/kubernetes-namespace"[], `"openbao"`) && contains(Role.AssumeRolePolicyDocument.Statement[].Condition.StringEquals."aws:RequestTag/kubernetes-service-account"[], `"prod-backup-serviceaccount"`)' \
      --output json)
    [ "$found" = true ] || printf 'warning: %s\n' \
      'the role <ROLE> keeps its own trust policy, which may not admit the runs. Add the statement of store-trust.json to it' >&2
  else
    case $output in
      *NoSuchEntity*)
        aws iam create-role --role-name '<ROLE>' --assume-role-policy-document file://store-trust.json ;;
      *) printf '%s\n' "$output" >&2; exit 1 ;;
    esac
  fi
)
(
  set -e
  found=$(aws eks list-pod-identity-associations --cluster-name '<EKS-CLUSTER>' --namespace openbao \
    --service-account prod-backup-serviceaccount --query 'associations[].associationId' --output \
    text)
  if [ -n "$found" ]; then
    found=$(aws eks describe-pod-identity-association --cluster-name '<EKS-CLUSTER>' --query \
      association.roleArn --output text --association-id "$found")
    [ "$found" = 'arn:aws-cn:iam::<ACCOUNT>:role/<ROLE>' ] || printf 'warning: %s\n' \
      'prod-backup-serviceaccount keeps its association with another role than <ROLE>. Run this for that role' >&2
  else
    aws eks create-pod-identity-association --cluster-name '<EKS-CLUSTER>' --namespace openbao \
      --service-account prod-backup-serviceaccount --role-arn 'arn:aws-cn:iam::<ACCOUNT>:role/<ROLE>' \
      --output text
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
        "s3:AbortMultipartUpload",
        "s3:ListMultipartUploadParts"
      ],
      "Resource": "arn:aws-cn:s3:::backups/openbao/prod/*"
    },
    {
      "Sid": "List",
      "Effect": "Allow",
      "Action": [
        "s3:ListBucket"
      ],
      "Resource": "arn:aws-cn:s3:::backups",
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
      "Resource": "arn:aws-cn:s3:::backups"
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
      "Resource": "arn:aws-cn:s3:::backups"
    }
  ]
}
END
aws iam put-role-policy --role-name '<ROLE>' --policy-name bao-backup-openbao-prod-3aa03cf776 \
  --policy-document file://store-policy.json
