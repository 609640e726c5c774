# Task-managers, two or more. They share the work, and calls that one does not answer go to another.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: dts-manager
  labels: {app.kubernetes.io/name: dts-manager}
spec:
  replicas: 2
  selector: {matchLabels: {app.kubernetes.io/name: dts-manager}}
  # Replace one at a time, and start the new one first.
  strategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  template:
    metadata:
      labels: {app.kubernetes.io/name: dts-manager}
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
          labelSelector: {matchLabels: {app.kubernetes.io/name: dts-manager}}
      terminationGracePeriodSeconds: 30
      containers:
        - name: manager
          image: dts
          args: [manager]
          env:
            - name: DTS_MANAGER
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - {name: DTS_METRICS_ADVERTISE, value: "$(POD_IP):9464"}
            - {name: DTS_RPC_LISTEN, value: "0.0.0.0:7000"}
            - {name: DTS_RPC_ADVERTISE, value: "$(POD_IP):7000"}
            - {name: DTS_SECRET_KEYS, value: /etc/dts/keys/secret-keys}
          envFrom:
            - configMapRef: {name: dts-settings}
            - secretRef: {name: dts-secrets}
            # Only task-managers get the archive's passwords. Without them, history is kept in Redis alone.
            - secretRef: {name: dts-archive, optional: true}
          ports:
            - {name: figures, containerPort: 9464}
            - {name: rpc, containerPort: 7000}
          # At its start, the process waits for Redis before it answers, so this probe is patient.
          startupProbe:
            httpGet: {path: /healthz, port: figures}
            periodSeconds: 5
            failureThreshold: 120
          readinessProbe:
            httpGet: {path: /healthz, port: figures}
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
            - {name: keys, mountPath: /etc/dts/keys, readOnly: true}
      volumes:
        - name: scratch
          emptyDir: {}
        - name: keys
          secret: {secretName: dts-secret-keys, defaultMode: 0440, optional: true}
