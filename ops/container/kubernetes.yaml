# Three voters in Kubernetes. Push the image to your registry, set its name below, and run:
#   kubectl apply -f ops/container/kubernetes.yaml
#   for pod in nexus-0 nexus-1 nexus-2; do
#     until kubectl exec $pod -- true; do sleep 2; done
#   done
#   echo new | kubectl exec -i nexus-0 -- tee /tmp/join
#   kubectl wait --for=condition=Ready --timeout=5m pod/nexus-0
#   for pod in nexus-1 nexus-2; do
#     kubectl exec nexus-0 -- nexus invite --voter | kubectl exec -i $pod -- tee /tmp/join >/dev/null
#     kubectl wait --for=condition=Ready --timeout=5m pod/$pod
#   done
#
# A pod with an empty volume waits for /tmp/join, and that file ends with the pod. So no pod creates
# a cluster unasked, not even nexus-0 after losing its volume. To bring such a pod back, run
# `nexus machine remove POD` in another one, and send it an invite as above.
#
# For the web UI:
#   kubectl port-forward nexus-0 5680 &
#   kubectl exec nexus-0 -- nexus open
apiVersion: v1
kind: Service
metadata:
  name: nexus
spec:
  clusterIP: None
  # The nodes must find each other in order to become ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: nexus
  ports:
    - name: cluster
      port: 5689
      protocol: UDP
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: nexus
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: nexus
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: nexus
spec:
  serviceName: nexus
  replicas: 3
  # A pod is ready only with a majority, so no pod may wait for another.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: nexus
  template:
    metadata:
      labels:
        app.kubernetes.io/name: nexus
    spec:
      automountServiceAccountToken: false
      # The variables of a service named nexus would look like settings of nexus.
      enableServiceLinks: false
      # The pause container then reaps orphaned processes.
      shareProcessNamespace: true
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        # Otherwise each mount would make the node's keys readable for the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: nexus
      containers:
        - name: nexus
          image: localhost/nexus
          imagePullPolicy: IfNotPresent
          # The machine's name is the host name, which is the pod's name.
          args:
            - up
            - "--cluster=[::]:5689"
            - --http=127.0.0.1:5680
            - --no-mdns
            - --join-file=/tmp/join
          env:
            - name: NEXUS_SEEDS
              value: nexus-0.nexus,nexus-1.nexus,nexus-2.nexus
          ports:
            - name: cluster
              containerPort: 5689
              protocol: UDP
          # HTTP stays on the pod's loopback, so the probes run inside the container. A pod may wait
          # a day for its invite.
          startupProbe:
            exec:
              command: [curl, --fail, --silent, "http://127.0.0.1:5680/health"]
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 17280
          livenessProbe:
            exec:
              command: [curl, --fail, --silent, "http://127.0.0.1:5680/health"]
            periodSeconds: 20
            timeoutSeconds: 10
          readinessProbe:
            exec:
              command: [curl, --fail, --silent, "http://127.0.0.1:5680/ready"]
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: data
              mountPath: /data
            - name: tmp
              mountPath: /tmp
            - name: home
              mountPath: /home/nexus
      volumes:
        - name: tmp
          emptyDir: {}
        - name: home
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 10Gi
