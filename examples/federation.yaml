# One organisation's part of a federation, for those who need more than the defaults of `kubectl cairn federation`.
# Apply it, and take part in the founding:
#
#   kubectl cairn federation join consortium.federation --as alice
#
# That makes the member key and its Secret. With the complete file it adds `federation.members` and `chain.chainId`,
# and creates the ConfigMap. docs/tutorials/organisations.md has all steps.
apiVersion: cairndb.io/v1alpha1
kind: BlockchainCluster
metadata:
  name: consortium
spec:
  validators:
    - name: alice
      memberKeySecret: {name: consortium-alice-member-key, key: member.key} # not stored on the volume
      endpoint: validator.alice.example:9987 # a DNS name of the load balancer; without it, its address
      meshService:
        type: LoadBalancer
        annotations:
          service.beta.kubernetes.io/aws-load-balancer-scheme: internet-facing # on EKS, the default is internal
  federation:
    adminDomain: alice.example # for status.trust, which shows the voting power of each domain
  bootstrap:
    genesisRef: {name: consortium-founding} # the validator waits for it
