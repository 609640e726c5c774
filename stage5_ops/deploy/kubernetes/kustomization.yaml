# Work in a copy of this folder outside of the checkout, because your settings and secrets go into it:
#   mkdir -m 700 ~/dts-kubernetes && cp stage5_ops/deploy/kubernetes/* ~/dts-kubernetes && cd ~/dts-kubernetes
#   cp secrets.env.example secrets.env && cp archive.env.example archive.env
#   dts token add admin --role admin --file tokens
#   dts secret new-key secret-keys
# Set the values in secrets.env and archive.env, and your image below. Redis, ZooKeeper, Kafka, PostgreSQL and S3 are not
# included. Run them with their operators or elsewhere, and set the addresses of the first three in settings.env. Then:
#   kubectl create namespace dts
#   kubectl -n dts create secret generic dts-secrets --from-env-file=secrets.env
#   kubectl -n dts create secret generic dts-tokens --from-file=tokens
#   kubectl -n dts create secret generic dts-archive --from-env-file=archive.env
#   kubectl -n dts create secret generic dts-secret-keys --from-file=secret-keys
#   kubectl apply -k .
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: dts
labels:
  - includeSelectors: false
    pairs: {app.kubernetes.io/part-of: dts}
configMapGenerator:
  - name: dts-settings
    envs: [settings.env]
images:
  - name: dts
    newName: registry.example.internal/dts
    newTag: "0.20.0"
resources:
  - schedulers.yaml
  - managers.yaml
  - apis.yaml
  - agents.yaml
  - disruptions.yaml
  - network.yaml
