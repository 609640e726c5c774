# Work in a copy of this folder outside of the checkout, because your settings and secrets go into it:
#   mkdir -m 700 ~/dts-kubernetes && cp stage5_ops/deploy/kubernetes/* ~/dts-kubernetes && cd ~/dts-kubernetes
#   cp secrets.env.example secrets.env
#   dts token new admin --role admin --file tokens
# Set the values in secrets.env, and your image below. Redis, ZooKeeper and Kafka are not included. Run them with their
# operators or elsewhere, and set their addresses in settings.env. Then:
#   kubectl create namespace dts
#   kubectl -n dts create secret generic dts-secrets --from-env-file=secrets.env
#   kubectl -n dts create secret generic dts-tokens --from-file=tokens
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
    newTag: "0.4.0"
resources:
  - schedulers.yaml
  - managers.yaml
  - apis.yaml
  - agents.yaml
  - disruptions.yaml
  - network.yaml
