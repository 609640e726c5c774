# A patch that turns on TLS for RPC and for the API, which secrets need. The steps in kustomization.yaml enable it.
# Pods with and without it can't call each other, so don't add it to a running installation:
# see stage5_ops/deploy/README.md.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dts-manager
spec:
  template:
    spec:
      # Callers check the pod's address, so each pod needs its own certificate. Only this container gets the CA's key.
      initContainers:
        - name: certificate
          image: dts
          command: [sh, -c]
          args:
            - >-
              openssl req -newkey rsa:2048 -noenc -days 3650 -subj /CN=dts-manager
              -CA /etc/dts/ca/tls.crt -CAkey /etc/dts/ca/tls.key
              -addext basicConstraints=CA:FALSE -addext "subjectAltName=IP:$POD_IP"
              -keyout /etc/dts/tls/tls.key -out /etc/dts/tls/tls.crt
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
          resources:
            requests: {cpu: 100m, memory: 32Mi}
            limits: {memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: ca, mountPath: /etc/dts/ca, readOnly: true}
            - {name: tls, mountPath: /etc/dts/tls}
      containers:
        - name: manager
          env:
            - {name: DTS_RPC_CERTIFICATE, value: /etc/dts/tls/tls.crt}
            - {name: DTS_RPC_KEY, value: /etc/dts/tls/tls.key}
          volumeMounts:
            - {name: tls, mountPath: /etc/dts/tls, readOnly: true}
      volumes:
        - name: ca
          secret: {secretName: dts-ca-key, defaultMode: 0440}
        - name: tls
          emptyDir: {medium: Memory}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dts-api
spec:
  template:
    spec:
      containers:
        - name: api
          env:
            - {name: DTS_RPC_CA, value: /etc/dts/ca/ca.crt}
            - {name: DTS_API_CERTIFICATE, value: /etc/dts/tls/tls.crt}
            - {name: DTS_API_KEY, value: /etc/dts/tls/tls.key}
          readinessProbe:
            httpGet: {scheme: HTTPS}
          volumeMounts:
            - {name: ca, mountPath: /etc/dts/ca, readOnly: true}
            - {name: tls, mountPath: /etc/dts/tls, readOnly: true}
      volumes:
        - name: ca
          secret: {secretName: dts-ca}
        - name: tls
          secret: {secretName: dts-api-tls, defaultMode: 0440}
---
apiVersion: v1
kind: Service
metadata:
  name: dts-api
spec:
  ports:
    - {port: 8080, appProtocol: https}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: dts-agent
spec:
  template:
    spec:
      containers:
        - name: agent
          env:
            - {name: DTS_RPC_CA, value: /etc/dts/ca/ca.crt}
            # For tasks with `submits`.
            - {name: DTS_API_URL_FOR_TASKS, value: "https://dts-api:8080"}
            - {name: DTS_API_CA, value: /etc/dts/ca/ca.crt}
          volumeMounts:
            - {name: ca, mountPath: /etc/dts/ca, readOnly: true}
      volumes:
        - name: ca
          secret: {secretName: dts-ca}
