# APIs, two or more. With tls.yaml they serve HTTPS, also to the Ingress or Gateway in front of the service.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dts-api
  labels: {app.kubernetes.io/name: dts-api}
spec:
  replicas: 2
  selector: {matchLabels: {app.kubernetes.io/name: dts-api}}
  # Replace one at a time, and start the new one first.
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: dts-api}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: dts-api}}
      terminationGracePeriodSeconds: 60
      containers:
        - name: api
          image: dts
          args: [api]
          env:
            - name: DTS_API
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: DTS_METRICS_ADVERTISE, value: "$(POD_IP):9464"}
            - {name: DTS_API_LISTEN, value: "0.0.0.0:8080"}
            - {name: DTS_API_TOKENS, value: /etc/dts/tokens/tokens}
          envFrom:
            - configMapRef: {name: dts-settings}
            - secretRef: {name: dts-secrets}
          ports:
            - {name: figures, containerPort: 9464}
            - {name: http, containerPort: 8080}
          # At its start, the process waits for Redis before it answers, so this probe is patient.
          startupProbe:
            httpGet: {path: /healthz, port: figures}
            periodSeconds: 5
            failureThreshold: 120
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 3
            failureThreshold: 2
          livenessProbe:
            httpGet: {path: /healthz, port: figures}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: {cpu: 250m, memory: 128Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: scratch, mountPath: /tmp}
            - {name: tokens, mountPath: /etc/dts/tokens, readOnly: true}
      volumes:
        - name: scratch
          emptyDir: {}
        - name: tokens
          secret: {secretName: dts-tokens, defaultMode: 0440}
---
apiVersion: v1
kind: Service
metadata:
  name: dts-api
  labels: {app.kubernetes.io/name: dts-api}
spec:
  selector: {app.kubernetes.io/name: dts-api}
  ports:
    - {name: http, port: 8080, targetPort: http}
