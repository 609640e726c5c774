# Work in a copy of this folder outside of the checkout, because your settings and secrets go into it:
#   mkdir -m 700 ~/dts-kubernetes && cp stage5_ops/deploy/kubernetes/* ~/dts-kubernetes && cd ~/dts-kubernetes
#   cp secrets.env.example secrets.env && cp archive.env.example archive.env
#   dts token add admin --role admin --file tokens
#   dts secret new-key secret-keys
# Secrets need TLS between the pods. For a new installation, with OpenSSL 3:
#   openssl req -x509 -newkey rsa:3072 -noenc -days 3650 -subj /CN=dts-ca -addext keyUsage=keyCertSign \
#     -keyout ca.key -out ca.crt
#   openssl req -newkey rsa:2048 -noenc -days 3650 -subj /CN=dts-api -CA ca.crt -CAkey ca.key \
#     -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:dts-api,DNS:dts-api.dts.svc,IP:127.0.0.1 \
#     -keyout api.key -out api.crt
#   echo 'patches: [{path: tls.yaml}]' >>kustomization.yaml
# Set the values in secrets.env and archive.env, and your image below. Redis, ZooKeeper, Kafka, PostgreSQL and S3 are not
# included. Run them with their operators or elsewhere, and set the addresses of the first three in settings.env. Then:
#   kubectl create namespace dts
#   kubectl -n dts create secret generic dts-secrets --from-env-file=secrets.env
#   kubectl -n dts create secret generic dts-tokens --from-file=tokens
#   kubectl -n dts create secret generic dts-archive --from-env-file=archive.env
#   kubectl -n dts create secret generic dts-secret-keys --from-file=secret-keys
#   kubectl -n dts create secret generic dts-ca --from-file=ca.crt
#   kubectl -n dts create secret tls dts-ca-key --cert=ca.crt --key=ca.key
#   kubectl -n dts create secret tls dts-api-tls --cert=api.crt --key=api.key
#   kubectl apply -k .
# Your Ingress or Gateway must use HTTPS to reach dts-api.dts.svc, and trust ca.crt. Without one, run
# `kubectl -n dts port-forward service/dts-api 8080`, and `dts login https://127.0.0.1:8080 --ca ca.crt`.
# For an update, keep your copies of this file and of settings.env, and change newTag.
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
    newTag: "0.26.0"
resources:
  - schedulers.yaml
  - managers.yaml
  - apis.yaml
  - agents.yaml
  - disruptions.yaml
  - network.yaml
